import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.FileReader;
import java.io.IOException;
import java.util.Properties;

/** Runs Debezium with the settings in a file. Files take the place of Kafka's topics. */
public class Debezium {
    public static void main(String[] args) throws Exception {
        var settings = new Properties();
        settings.load(new FileReader(args[0]));
        settings.put("name", "test");
        settings.put("offset.storage.file.filename", "offsets");
        settings.put("offset.flush.interval.ms", "0");
        settings.put(
                "schema.history.internal", "io.debezium.storage.file.history.FileSchemaHistory");
        settings.put("schema.history.internal.file.filename", "history");
        settings.put("converter.schemas.enable", "false");
        var engine = DebeziumEngine.create(Json.class)
                .using(settings)
                .notifying(change -> System.out.println(change.value()))
                .build();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            try {
                engine.close();
            } catch (IOException error) {
                error.printStackTrace();
            }
        }));
        engine.run();
        System.exit(1);
    }
}
