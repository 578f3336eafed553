import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.StringReader;
import java.util.Properties;

/** Runs Debezium with the settings in its arguments, and prints each change as one line of JSON. */
public class Follow {
    public static void main(String[] args) throws Exception {
        Properties settings = new Properties();
        settings.load(new StringReader(String.join("\n", args)));
        settings.setProperty("name", "test");
        settings.setProperty("offset.storage", "org.apache.kafka.connect.storage.MemoryOffsetBackingStore");
        settings.setProperty("schema.history.internal", "io.debezium.relational.history.MemorySchemaHistory");
        settings.setProperty("converter.schemas.enable", "false");
        DebeziumEngine.create(Json.class).using(settings).notifying(change -> System.out.println(change.value())).build().run();
        System.exit(1);
    }
}
