import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedOutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints the committed records of topics, until its position is at their ends: Dump BOOTSTRAP TOPIC... */
public class Dump {
    public static void main(String[] args) {
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
                var out = new PrintStream(new BufferedOutputStream(System.out))) {
            var partitions = new ArrayList<TopicPartition>();
            for (int i = 1; i < args.length; i++) {
                consumer.partitionsFor(args[i]).forEach(p -> partitions.add(new TopicPartition(p.topic(), p.partition())));
            }
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            var ends = consumer.endOffsets(partitions);
            while (partitions.stream().anyMatch(p -> consumer.position(p) < ends.get(p))) {
                for (var r : consumer.poll(Duration.ofMillis(200))) {
                    var header = r.headers().lastHeader("n");
                    out.printf("%s/%d %012d %s %s %d %d %s%n", r.topic(), r.partition(), r.offset(), r.key(), r.value(),
                            r.timestampType().id, r.timestamp(), header == null ? "-" : new String(header.value(), UTF_8));
                }
            }
        }
    }
}
