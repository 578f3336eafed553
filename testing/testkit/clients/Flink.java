import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.regex.Pattern;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringEncoder;
import org.apache.flink.cdc.connectors.mysql.source.MySqlSource;
import org.apache.flink.cdc.debezium.JsonDebeziumDeserializationSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.filesystem.bucketassigners.BasePathBucketAssigner;
import org.apache.flink.streaming.api.functions.sink.filesystem.rollingpolicies.OnCheckpointRollingPolicy;
import org.apache.flink.table.api.TableEnvironment;

/**
 * Runs a job of Flink CDC in a local cluster, from its newest checkpoint if it has one. The
 * argument is a script of Flink SQL, or a port from which all tables of `shop` are read.
 */
public class Flink {
    private static final Pattern SET = Pattern.compile("SET '(.*)' = '(.*)'");

    public static void main(String[] args) throws Exception {
        if (args[0].endsWith(".sql")) {
            runScript(Files.readString(Path.of(args[0])));
        } else {
            readAllTables(Integer.parseInt(args[0]));
        }
    }

    private static Configuration cluster() throws IOException {
        var checkpoints = Files.createDirectories(Path.of("checkpoints"));
        var settings = new Configuration();
        settings.setString("rest.bind-address", "127.0.0.1");
        settings.setString("jobmanager.bind-host", "127.0.0.1");
        settings.setString("execution.checkpointing.dir", checkpoints.toUri().toString());
        settings.setString(
                "execution.checkpointing.externalized-checkpoint-retention",
                "RETAIN_ON_CANCELLATION");
        try (var files = Files.walk(checkpoints)) {
            files.filter(file -> file.endsWith("_metadata"))
                    .max(Comparator.comparing(file -> file.toFile().lastModified()))
                    .map(file -> file.getParent().toUri().toString())
                    .ifPresent(last -> settings.setString("execution.state-recovery.path", last));
        }
        return settings;
    }

    private static void runScript(String script) throws Exception {
        var tables = TableEnvironment.create(cluster());
        for (var statement : script.strip().split(";\\s*")) {
            // SET is a command of Flink's SQL client, not of its planner.
            var set = SET.matcher(statement);
            if (set.matches()) {
                tables.getConfig().set(set.group(1), set.group(2));
            } else {
                tables.executeSql(statement).await();
            }
        }
    }

    private static void readAllTables(int port) throws Exception {
        var source = MySqlSource.<String>builder()
                .hostname("127.0.0.1")
                .port(port)
                .username("repl")
                .password("secret")
                .serverId("5401-5403")
                .databaseList("shop")
                .tableList("shop\\..*")
                .deserializer(new JsonDebeziumDeserializationSchema())
                .build();
        var changes = new org.apache.flink.core.fs.Path(Path.of("changes").toUri());
        var sink = FileSink.forRowFormat(changes, new SimpleStringEncoder<String>())
                .withBucketAssigner(new BasePathBucketAssigner<>())
                .withRollingPolicy(OnCheckpointRollingPolicy.build())
                .build();
        var job = StreamExecutionEnvironment.createLocalEnvironment(3, cluster());
        job.enableCheckpointing(1000);
        job.fromSource(source, WatermarkStrategy.noWatermarks(), "shop").sinkTo(sink);
        job.execute();
    }
}
