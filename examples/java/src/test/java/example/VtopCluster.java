package example;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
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

  /**
   * Freezes the partition's leader, and kills it a moment later. The requests that you send
   * meanwhile are in flight when the node dies. The node restarts, but can be killed only once.
   */
  CompletableFuture<Boolean> killLeader(String topic, int partition)
      throws ExecutionException, InterruptedException, IOException {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
      TopicDescription description =
          admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
      Node leader = description.partitions().get(partition).leader();
      long pid = pids.remove(leader.host() + ":" + leader.port());
      if (new ProcessBuilder("sh", "-c", "kill -STOP " + pid).start().waitFor() != 0) {
        throw new IOException("cannot freeze process " + pid);
      }
      return CompletableFuture.supplyAsync(
          ProcessHandle.of(pid).orElseThrow()::destroyForcibly,
          CompletableFuture.delayedExecutor(500, TimeUnit.MILLISECONDS));
    }
  }
}
