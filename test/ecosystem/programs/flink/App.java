import java.util.Locale;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.ConfigurationUtils;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Copies "in" to "out" in upper case. The key is the first word of the value. */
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
                .build())
            .build();

        var config = ConfigurationUtils.createConfiguration(System.getProperties());
        config.setString("rest.bind-address", "127.0.0.1");
        config.setString("jobmanager.bind-host", "127.0.0.1");
        var env = StreamExecutionEnvironment.getExecutionEnvironment(config);
        env.fromSource(source, WatermarkStrategy.noWatermarks(), "in")
            .map(value -> value.toUpperCase(Locale.ROOT))
            .sinkTo(sink);
        env.execute();
    }
}
