import java.io.BufferedOutputStream;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The application of package apps on the Java client. Arguments: the servers and the topic. */
public class App {
    static final PrintStream events = new PrintStream(new BufferedOutputStream(new FileOutputStream(FileDescriptor.out)));

    public static void main(String[] args) throws InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> note("error", now(), e));
        new Thread(() -> produce(args[0], args[1])).start();
        new Thread(() -> consume(args[0], args[1])).start();
        while (!events.checkError()) { // flushes, and fails once the test has ended
            Thread.sleep(100);
        }
        System.exit(1);
    }

    static long now() {
        return ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now());
    }

    static void note(String kind, long start, Throwable error) {
        events.println(kind + " " + start + " " + now() + " " + error);
    }

    static void produce(String servers, String topic) {
        var text = new StringSerializer();
        var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", servers), text, text);
        for (long due = System.nanoTime(), last = 0; ; due += 1_000_000) {
            LockSupport.parkNanos(due - System.nanoTime());
            long start = last = Math.max(now(), last + 1);
            note("sent", start, null);
            producer.send(new ProducerRecord<>(topic, "" + start, "" + start),
                (stored, error) -> note(error == null ? "ack" : "failed", start, error));
        }
    }

    static void consume(String servers, String topic) {
        var text = new StringDeserializer();
        var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", servers, "group.id", topic),
            text, text);
        consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
            public void onPartitionsRevoked(Collection<TopicPartition> ranges) {}

            public void onPartitionsAssigned(Collection<TopicPartition> ranges) {
                note("rebalance", now(), null);
            }
        });
        for (long committed = now(); ; ) {
            try {
                var records = consumer.poll(Duration.ofSeconds(1));
                records.forEach(record -> note("got", Long.parseLong(record.value()), null));
                if (!records.isEmpty() && now() - committed >= 1_000_000) {
                    committed = now();
                    consumer.commitSync();
                    note("commit", committed, null);
                }
            } catch (KafkaException e) {
                note("error", now(), e);
            }
        }
    }
}
