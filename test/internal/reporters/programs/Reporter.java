import java.io.BufferedReader;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringSerializer;

/** Runs Java producers. The comment of Go package reporters describes the commands and the events. */
public class Reporter {
    private final String name;
    private final PrintStream events;
    private final ExecutorService thread = Executors.newSingleThreadExecutor();
    private KafkaProducer<String, String> producer;

    private Reporter(String name, PrintStream events) {
        this.name = name;
        this.events = events;
    }

    public static void main(String[] args) throws IOException {
        PrintStream events = new PrintStream(new FileOutputStream("/dev/fd/3"), true);
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        Map<String, Reporter> reporters = new HashMap<>();
        for (String line; (line = commands.readLine()) != null; ) {
            String[] words = line.split(" ");
            Reporter reporter = reporters.computeIfAbsent(words[0], name -> new Reporter(name, events));
            reporter.thread.execute(() -> reporter.execute(words));
            if (words[1].equals("close")) {
                reporters.remove(words[0]).thread.shutdown();
            }
        }
        System.exit(0);
    }

    private void execute(String[] words) {
        try {
            switch (words[1]) {
                case "open" -> open(words[2]);
                case "send" -> send(words[2], Integer.parseInt(words[3]), words[4]);
                case "close" -> producer.close();
                default -> throw new IllegalArgumentException("the Java program has no command " + words[1]);
            }
        } catch (RuntimeException error) {
            emit("fatal", "0", error + ", caused by " + error.getCause());
        }
    }

    private void open(String seeds) {
        Properties config = new Properties();
        config.put("bootstrap.servers", seeds);
        config.put("client.id", name);
        config.put("enable.idempotence", "true");
        producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    private void send(String topic, int partition, String number) {
        producer.send(new ProducerRecord<>(topic, partition, null, name + "/" + number), (record, error) -> {
            if (error == null) {
                emit("delivered", number, Long.toString(record.offset()));
            } else {
                emit(error instanceof TimeoutException ? "expired" : "failed", number, error.toString());
            }
        });
    }

    private void emit(String event, String number, String detail) {
        events.println(String.join(" ", name, event, number, detail.replaceAll("\\s+", " ")));
    }
}
