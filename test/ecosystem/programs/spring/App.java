import java.nio.ByteBuffer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.retrytopic.RetryTopicHeaders;
import org.springframework.scheduling.annotation.EnableScheduling;

/** Fails each job as often as its value says, and then writes the number of the attempt to "done". */
@SpringBootConfiguration
@EnableAutoConfiguration
@EnableScheduling
public class App {
    @Autowired
    private KafkaTemplate<String, String> template;

    public static void main(String[] args) {
        SpringApplication.run(App.class, args);
    }

    @RetryableTopic(attempts = "3")
    @KafkaListener(topics = "jobs", groupId = "workers")
    public void work(ConsumerRecord<String, String> job) {
        var header = job.headers().lastHeader(RetryTopicHeaders.DEFAULT_HEADER_ATTEMPTS);
        int attempt = header == null ? 1 : ByteBuffer.wrap(header.value()).getInt();
        if (attempt <= Integer.parseInt(job.value())) {
            throw new IllegalStateException("job " + job.key() + " fails on purpose");
        }
        template.send("done", job.key(), "attempt " + attempt);
    }
}
