import java.io.BufferedOutputStream;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The application of package apps on the Java client. That package describes its arguments and its output. */
public class App {
    static final int NO_RANGE = -1;
    static final PrintStream events =
        new PrintStream(new BufferedOutputStream(new FileOutputStream(FileDescriptor.out)));
    static final Map<String, String> settings = new HashMap<>();
    static List<Integer> ranges;

    public static void main(String[] args) throws InterruptedException {
        for (String arg : args) {
            settings.put(arg.split("=", 2)[0], arg.split("=", 2)[1]);
        }
        ranges = Arrays.stream(settings.get("ranges").split(" ")).filter(s -> !s.isEmpty()).map(Integer::valueOf)
            .toList();
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> note("error", now(), NO_RANGE, e));
        new Thread(() -> new Writer().run()).start();
        new Thread(on("queue") ? () -> Worker.run() : () -> consume()).start();
        while (!events.checkError()) { // flushes, and fails once the test has ended
            Thread.sleep(100);
        }
        System.exit(1);
    }

    static boolean on(String setting) {
        return settings.get(setting).equals("true");
    }

    static boolean has(String setting) {
        return !settings.get(setting).isEmpty();
    }

    static long now() {
        return ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now());
    }

    static void note(String kind, long start, int range, Throwable error) {
        events.println(kind + " " + start + " " + now() + " " + range + " " + error);
    }

    static Map<String, Object> config(String role) {
        var config = new HashMap<String, Object>(Map.of("bootstrap.servers", settings.get("servers")));
        if (on("impatient-" + role)) {
            config.putAll(Map.of("request.timeout.ms", 5000, "socket.connection.setup.timeout.ms", 2000));
        }
        if (has("user")) {
            config.putAll(Map.of("security.protocol", "SASL_SSL", "sasl.mechanism", "SCRAM-SHA-512",
                "ssl.truststore.type", "PEM", "ssl.truststore.location", settings.get("ca"), "sasl.jaas.config",
                "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"%s\" password=\"%s\";"
                    .formatted(settings.get("user"), settings.get("password"))));
        }
        return config;
    }

    interface Answer {
        void accept(long start, int range, Exception error);
    }

    static class Writer {
        final long interval = 1_000_000_000 / Long.parseLong(settings.get("rate"));
        KafkaProducer<String, String> producer;
        long due, last;
        int sent;

        void run() {
            var config = config("writer");
            if (has("idempotence")) {
                config.put("enable.idempotence", settings.get("idempotence"));
            }
            if (has("transaction")) {
                config.put("transactional.id", settings.get("transaction"));
            }
            producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
            if (has("transaction")) {
                producer.initTransactions();
            }
            for (due = System.nanoTime(); ; ) {
                if (has("transaction")) {
                    transact();
                } else {
                    send((start, range, error) -> note(error == null ? "ack" : "failed", start, range, error));
                }
            }
        }

        /** Waits until the next record is due, and sends it. */
        void send(Answer answer) {
            LockSupport.parkNanos(due - System.nanoTime());
            due += interval;
            long start = last = Math.max(now(), last + 1);
            Integer range = ranges.isEmpty() ? null : ranges.get(sent++ % ranges.size());
            note("sent", start, NO_RANGE, null);
            try {
                producer.send(new ProducerRecord<>(settings.get("topic"), range, "" + start, "" + start),
                    (stored, error) -> answer.accept(start, stored == null ? NO_RANGE : stored.partition(), error));
            } catch (KafkaException e) {
                answer.accept(start, NO_RANGE, e);
            }
        }

        void transact() {
            producer.beginTransaction();
            var records = new ConcurrentHashMap<Long, Integer>();
            for (long began = now(); now() - began < 100_000; ) {
                send((start, range, error) -> records.put(start, range)); // an error also fails the commit
            }
            long committing = now();
            try {
                producer.commitTransaction();
                note("commit", committing, NO_RANGE, null);
                records.forEach((start, range) -> note("ack", start, range, null));
            } catch (KafkaException e) {
                note("error", committing, NO_RANGE, e);
                producer.abortTransaction();
                records.forEach((start, range) -> note("failed", start, range, e));
            }
        }
    }

    static void noteAll(ConsumerRecords<String, String> records) {
        records.forEach(record -> note("got", Long.parseLong(record.value()), record.partition(), null));
    }

    static KafkaConsumer<String, String> consumer() {
        var config = config("reader");
        config.put("group.id", settings.get("group"));
        if (on("new-protocol")) {
            config.put("group.protocol", "consumer");
        }
        if (has("transaction")) {
            config.put("isolation.level", "read_committed");
        }
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        if (!ranges.isEmpty()) {
            consumer.assign(ranges.stream().map(range -> new TopicPartition(settings.get("topic"), range)).toList());
            return consumer;
        }
        consumer.subscribe(List.of(settings.get("topic")), new ConsumerRebalanceListener() {
            public void onPartitionsRevoked(Collection<TopicPartition> revoked) {}

            public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
                note("rebalance", now(), NO_RANGE, null);
            }
        });
        return consumer;
    }

    static void consume() {
        var consumer = consumer();
        for (long committed = now(); ; ) {
            try {
                var records = consumer.poll(Duration.ofSeconds(1));
                noteAll(records);
                if (on("blocking-commit") && !records.isEmpty() && now() - committed >= 1_000_000) {
                    committed = now();
                    consumer.commitSync();
                    note("commit", committed, NO_RANGE, null);
                }
            } catch (KafkaException e) {
                note("error", now(), NO_RANGE, e);
            }
        }
    }

    /** The share consumer has its own class, which the older release never loads. */
    static class Worker {
        static void run() {
            var config = config("reader");
            config.put("group.id", settings.get("group"));
            var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
            consumer.setAcknowledgementCommitCallback((offsets, error) -> {
                if (error != null) {
                    note("warning", now(), NO_RANGE, error);
                }
            });
            consumer.subscribe(List.of(settings.get("topic")));
            while (true) {
                try {
                    noteAll(consumer.poll(Duration.ofSeconds(1)));
                } catch (KafkaException e) {
                    note("error", now(), NO_RANGE, e);
                }
            }
        }
    }
}
