package example;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertIterableEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;

@Timeout(300) // Only ends a test that hangs.
class OrdersTest {
  private static final int KEYS = 10;
  private static final int ORDERS = 6000;

  @RegisterExtension final VtopCluster cluster = new VtopCluster();

  private final Map<String, List<String>> expected = new HashMap<>();
  private final AtomicBoolean stop = new AtomicBoolean();
  private CompletableFuture<Boolean> killed;

  /** Returns a line of input, and adds its value to the expected ones. */
  private String line(int n, String value) {
    String key = "customer-" + n % KEYS;
    expected.computeIfAbsent(key, k -> new ArrayList<>()).add(value);
    return key + " " + value;
  }

  @Test
  void ordersSurviveKilledLeader() throws Exception {
    Map<String, List<String>> received = new HashMap<>();
    Set<String> offsets = new HashSet<>();
    Set<String> ended = new HashSet<>();
    var reading = new CompletableFuture<Void>();
    Orders.Handler handler =
        record -> {
          // The group may deliver an offset again. An order that is stored twice has two offsets.
          if (offsets.add(record.partition() + "/" + record.offset())) {
            received.computeIfAbsent(record.key(), k -> new ArrayList<>()).add(record.value());
          }
          reading.complete(null);
          if (record.value().equals("end") && ended.add(record.key()) && ended.size() == KEYS) {
            stop.set(true);
          }
        };
    var reader =
        CompletableFuture.runAsync(
            () -> assertDoesNotThrow(() -> Orders.read(cluster.bootstrap(), handler, stop)),
            task -> new Thread(task).start());
    var lines =
        IntStream.range(0, ORDERS)
            .mapToObj(
                n -> {
                  if (n == ORDERS / 3) {
                    assertDoesNotThrow(() -> CompletableFuture.anyOf(reading, reader).get());
                    killed = assertDoesNotThrow(() -> cluster.killLeader(Orders.TOPIC, 0));
                  } else if (n == ORDERS * 2 / 3) {
                    assertTrue(killed.join());
                  }
                  return line(n, "order " + n);
                });

    try {
      assertEquals(ORDERS, Orders.write(cluster.bootstrap(), lines.iterator(), stop));
      // The reader has seen everything once it has seen this last record of each key.
      var ends = IntStream.range(0, KEYS).mapToObj(n -> line(n, "end"));
      Orders.write(cluster.bootstrap(), ends.iterator(), new AtomicBoolean());
      reader.get();
    } finally {
      stop.set(true);
    }

    assertEquals(expected.keySet(), received.keySet());
    expected.forEach((key, values) -> assertIterableEquals(values, received.get(key), key));
  }

  @Test
  void writeStopsAtLineWithoutValue() {
    var lines = List.of("ann tea", "", "bob", "eve milk").iterator();
    var e = assertThrows(IOException.class, () -> Orders.write(cluster.bootstrap(), lines, stop));
    assertEquals("line 3 has no value: expected KEY VALUE; wrote 1 orders", e.getMessage());
  }

  @Test
  void writeStopsWhileInputIsIdle() {
    var next = new CompletableFuture<String>();
    var lines =
        Stream.generate(
                () -> {
                  stop.set(true);
                  return next.join();
                })
            .iterator();
    var e = assertThrows(IOException.class, () -> Orders.write(cluster.bootstrap(), lines, stop));
    next.complete("ann tea");
    assertEquals("interrupted; wrote 0 orders", e.getMessage());
  }

  @Test
  void inputIsUnchangedOrRefused() {
    byte[] utf8 = "\uFEFFann café\r\n\nbob a\rb".getBytes(UTF_8); // With a byte order mark.
    List<String> decoded = new ArrayList<>();
    Orders.decodeLines(new ByteArrayInputStream(utf8)).forEachRemaining(decoded::add);
    assertEquals(List.of("ann café", "", "bob a\rb"), decoded);

    byte[] latin1 = "ann tea\nbob café\n".getBytes(ISO_8859_1);
    var lines = Orders.decodeLines(new ByteArrayInputStream(latin1));
    var e = assertThrows(IOException.class, () -> Orders.write(cluster.bootstrap(), lines, stop));
    assertEquals("line 2 is not valid UTF-8; wrote 1 orders", e.getMessage());
  }

  @Test
  void failedOrderIsDeliveredAgain() throws Exception {
    Orders.write(cluster.bootstrap(), List.of("ann tea").iterator(), stop);
    Orders.Handler fail =
        record -> {
          throw new IOException("disk full");
        };
    var e = assertThrows(IOException.class, () -> Orders.read(cluster.bootstrap(), fail, stop));
    assertEquals("disk full", e.getMessage());
    Orders.write(cluster.bootstrap(), List.of("ann milk").iterator(), stop);

    List<String> values = new ArrayList<>();
    Orders.Handler handler =
        record -> {
          values.add(record.value());
          stop.set(true);
        };
    Orders.read(cluster.bootstrap(), handler, stop);
    assertEquals("tea", values.get(0));
  }
}
