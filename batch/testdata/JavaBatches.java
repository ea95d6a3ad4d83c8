// Writes java.batches with Kafka's own producer code: one batch for each codec and level.
//
//   java -cp 'KAFKA_JARS/*' JavaBatches.java > java.batches
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.util.Random;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.record.*;
import org.apache.kafka.common.record.internal.*;

public class JavaBatches {
    public static void main(String[] args) throws Exception {
        write(Compression.snappy().build(), 70_000);
        for (int level : new int[] {1, 9}) write(Compression.gzip().level(level).build(), 70_000);
        for (int level : new int[] {1, 9, 17}) write(Compression.lz4().level(level).build(), 70_000);
        for (int level : new int[] {-7, 1, 3, 19, 20, 21, 22}) write(Compression.zstd().level(level).build(), 70_000);
        write(Compression.zstd().level(22).build(), 12 << 20); // the last record refers 12 MiB back
    }

    // The records a, b and c have the times 1000, 2000 and 3000. The value of b has the given number of zeros.
    static void write(Compression compression, int zeros) throws Exception {
        byte[] noise = new byte[300];
        new Random(1).nextBytes(noise);
        Header[] headers = {new RecordHeader("h", null)};
        ByteBuffer batch = MemoryRecords.withRecords(compression,
            new SimpleRecord(1000, "a".getBytes(), noise, headers),
            new SimpleRecord(2000, "b".getBytes(), new byte[zeros]),
            new SimpleRecord(3000, "c".getBytes(), noise, headers)).buffer();
        Channels.newChannel(System.out).write(batch);
        System.out.flush();
    }
}
