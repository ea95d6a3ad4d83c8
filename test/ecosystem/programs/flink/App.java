import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Locale;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.configuration.ConfigurationUtils;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Copies "in" to "out" in upper case. The key is the first word of the value. The sink delivers exactly once if the
 * property "naming" is set.
 */
public class App {
    public static void main(String[] args) throws Exception {
        var servers = System.getProperty("bootstrap.servers");
        var source = KafkaSource.<String>builder()
            .setBootstrapServers(servers)
            .setTopics("in")
            .setGroupId("flink")
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        var sink = KafkaSink.<String>builder()
            .setBootstrapServers(servers)
            .setDeliveryGuarantee(DeliveryGuarantee.AT_LEAST_ONCE)
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                .setTopic("out")
                .setKeySerializationSchema((String value) -> value.split(" ")[0].toLowerCase(Locale.ROOT).getBytes())
                .setValueSerializationSchema(new SimpleStringSchema())
                .build());
        var naming = System.getProperty("naming");
        if (naming != null) {
            sink.setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix("upper")
                .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(naming));
        }

        var config = ConfigurationUtils.createConfiguration(System.getProperties());
        config.setString("rest.bind-address", "127.0.0.1");
        config.setString("jobmanager.bind-host", "127.0.0.1");
        var env = StreamExecutionEnvironment.getExecutionEnvironment(config);
        var in = env.fromSource(source, WatermarkStrategy.noWatermarks(), "in");
        if (naming != null) {
            in.map(new Hold());
        }
        in.map(value -> value.toUpperCase(Locale.ROOT)).sinkTo(sink.build());
        env.execute();
    }

    /**
     * Blocks its task after a checkpoint if the file in the property "hold" exists, and writes "held" to it. The sink
     * then cannot commit: it runs in the same task, and Flink notifies the first branch of a task first.
     */
    public static class Hold implements MapFunction<String, String>, CheckpointListener {
        @Override
        public String map(String value) {
            return value;
        }

        @Override
        public void notifyCheckpointComplete(long checkpoint) throws Exception {
            var file = Path.of(System.getProperty("hold"));
            if (Files.exists(file)) {
                Files.writeString(file, "held");
                Thread.sleep(Long.MAX_VALUE);
            }
        }
    }
}
