package example;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;
import java.util.stream.LongStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Writes orders to vtop, and reads them in a consumer group. */
public final class Orders {
  static final String TOPIC = "orders";
  static final String GROUP = "billing";
  // List at least three nodes, so that a client can start while one is down.
  private static final String DEFAULT_BOOTSTRAP = "127.0.0.1:9092,127.0.0.1:9192,127.0.0.1:9292";
  private static final Logger LOG = LoggerFactory.getLogger(Orders.class);

  /** Handles one record. If it throws an exception, the record is not committed. */
  interface Handler {
    void handle(ConsumerRecord<String, String> record) throws IOException;
  }

  private Orders() {}

  private static Map<String, Object> settings(String bootstrap) {
    Map<String, Object> settings = new HashMap<>();
    settings.put("bootstrap.servers", bootstrap);
    // Give up on a silent node after seconds. The defaults are 30 s and 10 s.
    settings.put("request.timeout.ms", 5000);
    settings.put("socket.connection.setup.timeout.ms", 2000);
    return settings;
  }

  /** Creates the topic, with the cluster's default replication, unless it exists. */
  private static void createTopic(String bootstrap) throws IOException, InterruptedException {
    var topic = new NewTopic(TOPIC, Optional.of(3), Optional.empty());
    try (Admin admin = Admin.create(settings(bootstrap))) {
      admin.createTopics(List.of(topic), new CreateTopicsOptions().timeoutMs(30_000)).all().get();
    } catch (ExecutionException e) {
      if (!(e.getCause() instanceof TopicExistsException)) {
        throw new IOException("cannot create topic " + TOPIC + " at " + bootstrap, e.getCause());
      }
    }
  }

  /** Returns the lines of a UTF-8 stream, without line ends and without a byte order mark. */
  static Iterator<String> decodeLines(InputStream in) {
    var numbers = LongStream.iterate(1, n -> n + 1);
    return numbers.mapToObj(n -> readLine(in, n)).takeWhile(Objects::nonNull).iterator();
  }

  // BufferedReader would replace invalid bytes, and end a line at a carriage return.
  private static String readLine(InputStream in, long number) {
    try {
      var bytes = new ByteArrayOutputStream();
      int b;
      while ((b = in.read()) != -1 && b != '\n') {
        bytes.write(b);
      }
      if (b == -1 && bytes.size() == 0) {
        return null;
      }
      String line = UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes.toByteArray())).toString();
      int start = number == 1 && line.startsWith("\uFEFF") ? 1 : 0; // The byte order mark.
      return line.substring(start, line.length() - (line.endsWith("\r") ? 1 : 0));
    } catch (CharacterCodingException e) {
      throw new IllegalArgumentException("line " + number + " is not valid UTF-8", e);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /**
   * Writes lines of the form KEY VALUE, and returns their number once all are acknowledged. If a
   * line fails or stop is set, it waits for the orders already sent and throws an exception.
   */
  static long write(String bootstrap, Iterator<String> lines, AtomicBoolean stop)
      throws IOException, InterruptedException {
    createTopic(bootstrap);
    Map<String, Object> settings = settings(bootstrap);
    settings.put("acks", "all"); // An acknowledged record is on a majority of the replicas.
    settings.put("enable.idempotence", true); // A retry neither repeats nor reorders records.
    settings.put("delivery.timeout.ms", 60_000); // Retry for much longer than a failover takes.
    settings.put("compression.type", "lz4"); // Cheap for the leader, which validates every batch.

    var written = new AtomicLong();
    var failed = new AtomicLong();
    var failure = new AtomicReference<String>();
    var thrown = new AtomicReference<Throwable>();
    BooleanSupplier done = () -> stop.get() || failure.get() != null;
    List<String> problems = new ArrayList<>();
    // send only queues a record. Closing the producer waits for every result.
    try (var producer =
        new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      Runnable sendLines =
          () -> {
            for (long number = 1; lines.hasNext() && !done.getAsBoolean(); number++) {
              String line = lines.next();
              if (line.isEmpty()) {
                continue;
              }
              String where = "line " + number;
              String[] fields = line.split(" ", 2);
              if (fields.length < 2 || fields[1].isEmpty()) {
                throw new IllegalArgumentException(where + " has no value: expected KEY VALUE");
              }
              producer.send(
                  new ProducerRecord<>(TOPIC, fields[0], fields[1]),
                  (metadata, error) -> {
                    if (error == null) {
                      written.incrementAndGet();
                    } else {
                      failed.incrementAndGet();
                      failure.compareAndSet(null, where + ": " + error.getMessage());
                    }
                  });
            }
          };
      // Nothing can interrupt a read of stdin, so read in a thread that we can leave behind.
      var sender = new Thread(sendLines);
      sender.setDaemon(true);
      sender.setUncaughtExceptionHandler((thread, e) -> thrown.set(e));
      sender.start();
      while (sender.isAlive() && !done.getAsBoolean()) {
        sender.join(200);
      }
      if (thrown.get() != null) {
        problems.add(Objects.toString(thrown.get().getMessage(), thrown.get().toString()));
      }
    }
    if (stop.get()) {
      problems.add("interrupted");
    }
    if (failure.get() != null) {
      problems.add(failure.get());
      problems.add(failed + " orders were not acknowledged and may be missing");
    }
    if (!problems.isEmpty()) {
      throw new IOException(String.join("; ", problems) + "; wrote " + written + " orders");
    }
    return written.get();
  }

  /** Calls the handler at least once for each record, until stop is set or the handler fails. */
  static void read(String bootstrap, Handler handler, AtomicBoolean stop)
      throws IOException, InterruptedException {
    createTopic(bootstrap); // The reader may start before the first writer.
    Map<String, Object> settings = settings(bootstrap);
    settings.put("group.id", GROUP);
    settings.put("auto.offset.reset", "earliest"); // A new group starts at the oldest record.
    settings.put("isolation.level", "read_committed"); // Skip the records of aborted transactions.
    settings.put("enable.auto.commit", false); // Otherwise close commits unhandled records.

    // Closing the consumer leaves the group. The other members take over immediately if the
    // coordinator is reachable, and otherwise after the session timeout.
    try (var consumer =
        new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(TOPIC));
      boolean uncommitted = false;
      while (!stop.get()) {
        for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200))) {
          handler.handle(record);
          uncommitted = true;
        }
        try {
          if (uncommitted) {
            consumer.commitSync(Duration.ofSeconds(15));
            uncommitted = false;
          }
        } catch (CommitFailedException | RebalanceInProgressException | RetriableException e) {
          // The next poll joins the group again. At worst, a member repeats these records.
          LOG.warn("cannot commit yet: {}", e.getMessage());
        }
      }
    }
  }

  private static void printOrders(String bootstrap, AtomicBoolean stop)
      throws IOException, InterruptedException {
    // System.out hides errors, so records would be committed after stdout was closed.
    OutputStream out = new FileOutputStream(FileDescriptor.out);
    Handler print =
        record -> {
          String key = Objects.toString(record.key(), "");
          out.write((key + " " + Objects.toString(record.value(), "") + "\n").getBytes(UTF_8));
        };
    read(bootstrap, print, stop);
  }

  /** Runs {@code orders write} or {@code orders read}. */
  public static void main(String[] args) throws InterruptedException {
    String bootstrap = System.getenv().getOrDefault("BOOTSTRAP", DEFAULT_BOOTSTRAP);
    var status = new CompletableFuture<Integer>();
    // Ctrl-C and SIGTERM run this hook, which waits until the command has finished.
    var stop = new AtomicBoolean();
    Runnable hook =
        () -> {
          stop.set(true);
          Runtime.getRuntime().halt(status.join());
        };
    Runtime.getRuntime().addShutdownHook(new Thread(hook));
    try {
      switch (String.join(" ", args)) {
        case "write" -> {
          long written = write(bootstrap, decodeLines(System.in), stop);
          System.out.println("wrote " + written + " orders");
        }
        case "read" -> printOrders(bootstrap, stop);
        default -> {
          System.err.println("usage: orders write|read");
          status.complete(2);
        }
      }
      status.complete(0);
    } catch (IOException | KafkaException e) {
      System.err.println("orders: " + e.getMessage());
      for (Throwable cause = e.getCause(); cause != null; cause = cause.getCause()) {
        System.err.println("  caused by " + cause);
      }
    } finally {
      status.complete(1); // Only the first status counts.
    }
    System.exit(status.join());
  }
}
