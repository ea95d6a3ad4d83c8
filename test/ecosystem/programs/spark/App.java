import org.apache.spark.sql.SparkSession;

/** Copies "in" to "out" in upper case. */
public class App {
    public static void main(String[] args) throws Exception {
        var servers = System.getProperty("bootstrap.servers");
        SparkSession.builder().appName("upper-case").getOrCreate()
            .readStream()
            .format("kafka")
            .option("kafka.bootstrap.servers", servers)
            .option("subscribe", "in")
            .option("startingOffsets", "earliest")
            .load()
            .selectExpr("key", "upper(cast(value as string)) as value")
            .writeStream()
            .format("kafka")
            .option("kafka.bootstrap.servers", servers)
            .option("topic", "out")
            .option("checkpointLocation", "checkpoints")
            .start()
            .awaitTermination();
    }
}
