import java.util.HashSet;
import java.util.Locale;
import java.util.Set;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

/** Copies "in" to "out" in upper case. Each value ends with its number. It uses the jars of ../spring/pom.xml. */
@SpringBootConfiguration
@EnableAutoConfiguration
public class App {
    private final Set<Integer> failed = new HashSet<>();

    @Autowired
    private KafkaTemplate<String, String> template;

    public static void main(String[] args) {
        SpringApplication.run(App.class, args);
    }

    @KafkaListener(topics = "in", groupId = "upper")
    public void copy(ConsumerRecord<String, String> in) throws Exception {
        template.send("out", in.key(), in.value().toUpperCase(Locale.ROOT)).get();
        int number = Integer.parseInt(in.value().substring(in.value().lastIndexOf(' ') + 1));
        if (number % 100 == 7 && failed.add(number)) {
            throw new IllegalStateException("record " + number + " fails on purpose");
        }
        if (number % 25 == 13) {
            Thread.sleep(1000); // keeps the transaction open long enough for a kill
        }
    }
}
