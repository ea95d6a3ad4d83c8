import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;

/** The applications of apps_test.go on the Java client and on Kafka Streams. */
public class Mover {
    static volatile boolean running = true;

    public static void main(String[] args) throws InterruptedException {
        var input = new Thread(Mover::awaitEndOfInput);
        input.setDaemon(true);
        input.start();
        switch (args[0]) {
            case "produce" -> produce(args[1], args[2], args[3]);
            case "consume" -> consume(args[1], args[2], args[3]);
            case "count" -> count(args[1], args[2], args[3], input);
            default -> throw new IllegalArgumentException("unknown role " + args[0]);
        }
    }

    static void awaitEndOfInput() {
        try {
            System.in.readAllBytes();
        } catch (IOException e) {
            System.out.println("error " + e);
        }
        running = false;
    }

    static void produce(String servers, String topic, String name) throws InterruptedException {
        var text = new StringSerializer();
        try (var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", servers), text, text)) {
            for (int i = 0; running; i++, Thread.sleep(5)) {
                String value = name + "-" + i;
                System.out.println("sent " + value);
                producer.send(new ProducerRecord<>(topic, value, value),
                    (stored, error) -> System.out.println(error == null ? "ack " + value : "error " + error));
            }
        }
    }

    static void consume(String servers, String topic, String group) {
        var text = new StringDeserializer();
        var settings = Map.<String, Object>of("bootstrap.servers", servers, "group.id", group,
            "group.protocol", System.getProperty("protocol", "classic"));
        try (var consumer = new KafkaConsumer<>(settings, text, text)) {
            consumer.subscribe(List.of(topic));
            while (running) {
                consumer.poll(Duration.ofMillis(100)).forEach(record -> System.out.println("got " + record.value()));
            }
        }
    }

    /** Writes each value to TOPIC-counts, with its position among the values that have the same last digit. */
    static void count(String servers, String topic, String group, Thread input) throws InterruptedException {
        var builder = new StreamsBuilder();
        builder.<String, String>stream(topic)
            .groupBy((key, value) -> value.substring(value.length() - 1))
            .aggregate(() -> "0 -", (key, value, last) -> (Long.parseLong(last.split(" ")[0]) + 1) + " " + value,
                Materialized.with(Serdes.String(), Serdes.String()))
            .toStream()
            .peek((key, value) -> System.out.println("got " + value))
            .to(topic + "-counts");
        var settings = new StreamsConfig(Map.of("bootstrap.servers", servers, "application.id", group,
            "processing.guarantee", "exactly_once_v2", "state.dir", "state",
            "statestore.cache.max.bytes", 0, // so that each record has a result
            "consumer.session.timeout.ms", 15_000, // a stopped instance stays in its group so long, by default 45 s
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
        try (var streams = new KafkaStreams(builder.build(), settings)) {
            streams.start();
            input.join();
        }
    }
}
