package example;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.TopicDescription;
import org.apache.kafka.common.Node;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/** A JUnit extension that gives each test its own vtop cluster. Copy it into your project. */
final class VtopCluster implements BeforeEachCallback, AfterEachCallback {
  private final Map<String, Long> pids = new HashMap<>(); // By Kafka address.
  private Process process;
  private String bootstrap;

  /** Starts three nodes on free ports. */
  @Override
  public void beforeEach(ExtensionContext context) throws IOException, InterruptedException {
    String vtopd = System.getenv().getOrDefault("VTOPD", "vtopd");
    String[] command = {
      vtopd, "dev", "--port-base", "0", "--ephemeral", "--exit-with-parent", "-o", "json"
    };
    try {
      process = new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT).start();
    } catch (IOException e) {
      throw new IOException("cannot start " + vtopd + "; put vtopd on PATH or set VTOPD", e);
    }
    String line = process.inputReader().readLine(); // One line, when the cluster is ready.
    if (line == null) {
      throw new IOException(
          vtopd + " dev exited with status " + process.waitFor() + " before it was ready");
    }
    JsonNode ready = new ObjectMapper().readTree(line);
    bootstrap = ready.required("bootstrap").asText();
    for (JsonNode node : ready.required("nodes")) {
      pids.put(node.required("kafka").asText(), node.required("pid").asLong());
    }
  }

  /** Stops the cluster, which deletes its data. */
  @Override
  public void afterEach(ExtensionContext context) throws InterruptedException {
    if (process != null) {
      process.toHandle().destroy(); // Sends SIGTERM.
      process.waitFor();
    }
  }

  String bootstrap() {
    return bootstrap;
  }

  /** Kills the partition's leader. The node restarts, but can be killed only once. */
  void killLeader(String topic, int partition) throws ExecutionException, InterruptedException {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
      TopicDescription description =
          admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
      Node leader = description.partitions().get(partition).leader();
      long pid = pids.remove(leader.host() + ":" + leader.port());
      if (!ProcessHandle.of(pid).orElseThrow().destroyForcibly()) {
        throw new IllegalStateException("cannot kill process " + pid);
      }
    }
  }
}
