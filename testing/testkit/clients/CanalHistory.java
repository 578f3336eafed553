import com.alibaba.fastjson2.JSON;
import com.alibaba.otter.canal.parse.inbound.mysql.tsdb.DatabaseTableMeta;
import com.alibaba.otter.canal.parse.inbound.mysql.tsdb.TableMetaTSDB;
import com.alibaba.otter.canal.parse.inbound.mysql.tsdb.TableMetaTSDBFactory;
import com.alibaba.otter.canal.parse.inbound.mysql.tsdb.dao.MetaHistoryDAO;
import com.alibaba.otter.canal.parse.inbound.mysql.tsdb.dao.MetaHistoryDO;
import com.alibaba.otter.canal.parse.inbound.mysql.tsdb.dao.MetaSnapshotDAO;
import com.alibaba.otter.canal.parse.inbound.mysql.tsdb.dao.MetaSnapshotDO;
import java.util.List;
import java.util.Map;
import org.h2.mvstore.MVStore;

/**
 * Canal's own schema history, stored in a file. The mappings to its usual SQL tables come with its
 * server, and are not in its libraries.
 */
class CanalHistory implements TableMetaTSDBFactory {
    private final MVStore store = MVStore.open("history");
    private final Map<Long, String> snapshots = store.openMap("snapshots");
    private final Map<String, String> ddls = store.openMap("ddls");

    @Override
    public TableMetaTSDB build(String destination, String settings) {
        var history = new DatabaseTableMeta();
        history.setMetaSnapshotDAO(new Snapshots());
        history.setMetaHistoryDAO(new Ddls());
        return history;
    }

    @Override
    public void destory(String destination) {
        store.close();
    }

    private class Snapshots extends MetaSnapshotDAO {
        @Override
        public Long insert(MetaSnapshotDO snapshot) {
            snapshots.put(snapshot.getBinlogTimestamp(), JSON.toJSONString(snapshot));
            return store.commit();
        }

        @Override
        public MetaSnapshotDO findByTimestamp(String destination, Long before) {
            var last = snapshots.keySet().stream().filter(at -> at < before).max(Long::compare);
            return last.map(at -> JSON.parseObject(snapshots.get(at), MetaSnapshotDO.class))
                    .orElse(null);
        }
    }

    private class Ddls extends MetaHistoryDAO {
        @Override
        public Long insert(MetaHistoryDO ddl) {
            var position = String.format("%s:%020d", ddl.getBinlogFile(), ddl.getBinlogOffest());
            ddls.put(position, JSON.toJSONString(ddl));
            return store.commit();
        }

        @Override
        public List<MetaHistoryDO> findByTimestamp(String destination, Long first, Long last) {
            return ddls.values().stream()
                    .map(text -> JSON.parseObject(text, MetaHistoryDO.class))
                    .filter(ddl -> first <= ddl.getBinlogTimestamp())
                    .filter(ddl -> ddl.getBinlogTimestamp() <= last)
                    .toList();
        }
    }
}
