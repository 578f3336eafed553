import com.alibaba.fastjson2.JSONObject;
import com.alibaba.fastjson2.JSONWriter;
import com.alibaba.otter.canal.filter.aviater.AviaterRegexFilter;
import com.alibaba.otter.canal.parse.ha.HeartBeatHAController;
import com.alibaba.otter.canal.parse.inbound.mysql.MysqlEventParser;
import com.alibaba.otter.canal.parse.index.FileMixedLogPositionManager;
import com.alibaba.otter.canal.parse.index.MemoryLogPositionManager;
import com.alibaba.otter.canal.parse.support.AuthenticationInfo;
import com.alibaba.otter.canal.protocol.CanalEntry;
import com.alibaba.otter.canal.protocol.position.EntryPosition;
import com.alibaba.otter.canal.protocol.position.LogPosition;
import com.alibaba.otter.canal.sink.AbstractCanalEventSink;
import com.alibaba.otter.canal.sink.exception.CanalSinkException;
import java.io.File;
import java.io.IOException;
import java.io.PrintStream;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;

/**
 * Runs the part of Canal that talks to MySQL, on the database `shop` at a port, and prints each row
 * change. It reads two of the settings of Canal's server from the system properties.
 */
public class Canal extends AbstractCanalEventSink<List<CanalEntry.Entry>> {
    private static final PrintStream CHANGES = System.out;

    @SuppressWarnings("unchecked") // The parser extends a raw type.
    public static void main(String[] args) {
        // Canal logs to the standard output.
        System.setOut(System.err);
        var address = new InetSocketAddress("127.0.0.1", Integer.parseInt(args[0]));
        var memory = new MemoryLogPositionManager();
        var positions = new FileMixedLogPositionManager(new File("."), 100, memory) {
            // Without a file, it returns an empty position, on which the parser fails.
            @Override
            public LogPosition getLatestIndexBy(String destination) {
                var stored = super.getLatestIndexBy(destination);
                return stored == null || stored.getIdentity() == null ? null : stored;
            }
        };
        positions.start();
        var parser = new MysqlEventParser();
        parser.setDestination("shop");
        parser.setMasterInfo(new AuthenticationInfo(address, "repl", "secret"));
        parser.setMasterPosition(
                new EntryPosition(Long.getLong("canal.instance.master.timestamp")));
        parser.setEventFilter(new AviaterRegexFilter("shop\\..*"));
        parser.setSupportBinlogFormats("ROW,STATEMENT,MIXED");
        parser.setSupportBinlogImages("FULL,MINIMAL,NOBLOB");
        parser.setDetectingEnable(false);
        parser.setHaController(new HeartBeatHAController());
        parser.setLogPositionManager(positions);
        parser.setEventSink(new Canal());
        parser.setTableMetaTSDBFactory(new CanalHistory());
        parser.setTsdbJdbcUrl("");
        parser.setTsdbJdbcUserName("");
        parser.setTsdbJdbcPassword("");
        parser.setEnableTsdb(!"false".equals(System.getProperty("canal.instance.tsdb.enable")));
        parser.start();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            parser.stop();
            positions.stop();
        }));
    }

    @Override
    public boolean sink(List<CanalEntry.Entry> entries, InetSocketAddress from, String name) {
        try {
            for (var entry : entries) {
                if (entry.getEntryType() == CanalEntry.EntryType.ROWDATA) {
                    print(entry.getHeader(), CanalEntry.RowChange.parseFrom(entry.getStoreValue()));
                }
            }
            return true;
        } catch (IOException error) {
            throw new CanalSinkException(error);
        }
    }

    private static void print(CanalEntry.Header header, CanalEntry.RowChange rows) {
        for (int i = 0; i < rows.getRowDatasCount(); i++) {
            var change = JSONObject.of(
                    "before", named(rows.getRowDatas(i).getBeforeColumnsList()),
                    "after", named(rows.getRowDatas(i).getAfterColumnsList()),
                    "source", Map.of(
                            "table", header.getTableName(),
                            "file", header.getLogfileName(),
                            "pos", header.getLogfileOffset(),
                            "row", i));
            CHANGES.println(change.toString(JSONWriter.Feature.WriteNulls));
        }
    }

    private static JSONObject named(List<CanalEntry.Column> columns) {
        var row = new JSONObject();
        for (var column : columns) {
            row.put(column.getName(), column.getIsNull() ? null : column.getValue());
        }
        return columns.isEmpty() ? null : row;
    }
}
