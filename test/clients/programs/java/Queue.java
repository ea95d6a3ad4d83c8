import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.function.Predicate;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * The test program for the share consumer of Kafka's Java client, which the older release lacks. It runs one share
 * command of the line protocol in test/clients/doc.go.
 */
public final class Queue {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static volatile boolean stopped;

  public static void main(String[] args) throws Exception {
    Properties jar = new Properties();
    jar.load(Queue.class.getResourceAsStream("/kafka/kafka-version.properties"));
    ObjectNode hello = event(0);
    hello.putObject("hello").put("client", "Java client").put("version", jar.getProperty("version"));
    System.out.println(hello);
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    JsonNode command = JSON.readTree(in.readLine());
    Thread member = new Thread(() -> {
      ObjectNode done = event(command.get("id").asInt()).put("done", true);
      try {
        share(args[0], command);
      } catch (Exception e) {
        done.put("error", e.toString());
      }
      System.out.println(done);
    });
    member.start();
    in.readLine();
    stopped = true;
    member.join();
  }

  private static ObjectNode event(int id) {
    return JSON.createObjectNode().put("id", id);
  }

  private static void share(String seeds, JsonNode command) throws InterruptedException {
    int id = command.get("id").asInt();
    Set<Integer> releases = new HashSet<>();
    command.path("releases").forEach(n -> releases.add(n.asInt()));
    Predicate<ConsumerRecord<byte[], byte[]>> accepts =
        r -> !releases.contains(Integer.parseInt(new String(r.value(), StandardCharsets.UTF_8).split("-")[0]));
    Map<String, Object> config = Map.of("bootstrap.servers", seeds, "group.id", command.get("group").asText(),
        "share.acknowledgement.mode", releases.isEmpty() ? "implicit" : "explicit");
    try (var consumer = new KafkaShareConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.subscribe(List.of(command.get("topic").asText()));
      while (!stopped) {
        ConsumerRecords<byte[], byte[]> got = consumer.poll(Duration.ofMillis(100));
        if (got.isEmpty()) {
          continue;
        }
        for (ConsumerRecord<byte[], byte[]> r : got) {
          if (new String(r.value(), StandardCharsets.UTF_8).equals(command.path("crash_at").asText())) {
            Thread.sleep(200);
            Runtime.getRuntime().halt(1);
          }
        }
        report(id, "records", got, r -> true);
        Thread.sleep(command.path("poll_ms").asInt());
        if (!releases.isEmpty()) {
          got.forEach(r -> consumer.acknowledge(r, accepts.test(r) ? AcknowledgeType.ACCEPT : AcknowledgeType.RELEASE));
        }
        Map<Integer, Boolean> stored = new HashMap<>();
        consumer.commitSync().forEach((range, error) -> {
          stored.put(range.partition(), error.isEmpty());
          error.ifPresent(e -> System.out.println(event(id).put("warn", "acknowledge: " + e)));
        });
        report(id, "accepted", got, accepts.and(r -> stored.getOrDefault(r.partition(), false)));
      }
    }
  }

  /** Prints the chosen records. */
  private static void report(int id, String field, ConsumerRecords<byte[], byte[]> got,
      Predicate<ConsumerRecord<byte[], byte[]>> chosen) {
    ObjectNode event = event(id);
    ArrayNode records = event.putArray(field);
    for (ConsumerRecord<byte[], byte[]> r : got) {
      if (chosen.test(r)) {
        records.addArray().add(r.partition()).add(r.offset()).add(new String(r.value(), StandardCharsets.UTF_8));
      }
    }
    System.out.println(event);
  }
}
