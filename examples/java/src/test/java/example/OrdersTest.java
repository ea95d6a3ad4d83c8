package example;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertIterableEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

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
      assertEquals(ORDERS, Orders.write(cluster.bootstrap(), lines.iterator()));
      // The reader has seen everything once it has seen this last record of each key.
      var ends = IntStream.range(0, KEYS).mapToObj(n -> line(n, "end"));
      Orders.write(cluster.bootstrap(), ends.iterator());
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
    var e = assertThrows(IOException.class, () -> Orders.write(cluster.bootstrap(), lines));
    assertEquals("line 3 has no value: expected KEY VALUE; wrote 1 orders", e.getMessage());
  }

  @Test
  void failedOrderIsDeliveredAgain() throws Exception {
    Orders.write(cluster.bootstrap(), List.of("ann tea").iterator());
    Orders.Handler fail =
        record -> {
          throw new IOException("disk full");
        };
    var e = assertThrows(IOException.class, () -> Orders.read(cluster.bootstrap(), fail, stop));
    assertEquals("disk full", e.getMessage());
    Orders.write(cluster.bootstrap(), List.of("ann milk").iterator());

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
