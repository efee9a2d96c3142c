import java.time.Duration;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.RestartStrategyOptions;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Has Flink copy numbers from one topic to another, exactly once, and counts what arrives: see loadtest/flink/run.sh. */
public class Copy {
  private static final String BROKERS = System.getenv("BROKERS"), NAMES = System.getenv("NAMES");
  private static final int RECORDS = Integer.parseInt(System.getenv("RECORDS"));
  private static final String IN = "in-" + NAMES.toLowerCase(), OUT = "out-" + NAMES.toLowerCase();
  private static final long PATIENCE_MS = 90_000; // without a new record: longer than a transaction's timeout
  private static final AtomicBoolean FAILED = new AtomicBoolean();

  public static void main(String[] args) throws Exception {
    JobClient job = begin();
    Thread writer = new Thread(Copy::write);
    writer.setDaemon(true);
    writer.start();
    boolean once = read();
    job.cancel().get();
    System.exit(once ? 0 : 1);
  }

  private static JobClient begin() throws Exception {
    Configuration settings = new Configuration();
    settings.set(CheckpointingOptions.CHECKPOINTING_INTERVAL, Duration.ofMillis(500));
    settings.set(RestartStrategyOptions.RESTART_STRATEGY, "fixed-delay");
    settings.set(RestartStrategyOptions.RESTART_STRATEGY_FIXED_DELAY_ATTEMPTS, 100);
    settings.set(RestartStrategyOptions.RESTART_STRATEGY_FIXED_DELAY_DELAY, Duration.ofMillis(500));
    StreamExecutionEnvironment flink = StreamExecutionEnvironment.createLocalEnvironment(2, settings);
    KafkaSource<String> source = KafkaSource.<String>builder()
        .setBootstrapServers(BROKERS).setTopics(IN).setGroupId("copy")
        .setStartingOffsets(OffsetsInitializer.earliest()).setValueOnlyDeserializer(new SimpleStringSchema()).build();
    KafkaSink<String> sink = KafkaSink.<String>builder()
        .setBootstrapServers(BROKERS).setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix("copy-" + NAMES).setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(NAMES))
        .setProperty("transaction.timeout.ms", "60000")
        .setRecordSerializer(KafkaRecordSerializationSchema.builder().setTopic(OUT).setValueSerializationSchema(new SimpleStringSchema()).build())
        .build();
    flink.fromSource(source, WatermarkStrategy.noWatermarks(), IN).map(Copy::failOnce).returns(String.class).sinkTo(sink);
    return flink.executeAsync("copy");
  }

  /** The job fails once on its way, and goes on from its last checkpoint. */
  private static String failOnce(String value) {
    if (Integer.parseInt(value) == RECORDS / 4 && FAILED.compareAndSet(false, true)) {
      throw new IllegalStateException("injected failure to test checkpoint recovery");
    }
    return value;
  }

  private static void write() {
    Map<String, Object> settings = Map.of("bootstrap.servers", BROKERS, "linger.ms", 5);
    try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      for (int i = 0; i < RECORDS; i++) {
        producer.send(new ProducerRecord<>(IN, Integer.toString(i)));
        if (i % 50 == 0) {
          Thread.sleep(10);
        }
      }
    } catch (InterruptedException e) {
      throw new IllegalStateException(e);
    }
  }

  /** Reads until each number is there, and a little longer. */
  private static boolean read() {
    Map<String, Object> settings = Map.of("bootstrap.servers", BROKERS, "group.id", "count-" + NAMES, "isolation.level", "read_committed", "auto.offset.reset", "earliest");
    BitSet seen = new BitSet(RECORDS);
    int twice = 0;
    try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(OUT));
      for (long until = System.currentTimeMillis() + PATIENCE_MS; System.currentTimeMillis() < until; ) {
        int before = seen.cardinality();
        for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofMillis(200))) {
          int i = Integer.parseInt(r.value());
          twice += seen.get(i) ? 1 : 0;
          seen.set(i);
        }
        int now = seen.cardinality();
        if (before < RECORDS / 2 && now >= RECORDS / 2) {
          System.out.println("half");
        }
        if (now > before) {
          until = System.currentTimeMillis() + (now == RECORDS ? 3000 : PATIENCE_MS);
        }
      }
    }
    System.out.printf("%s: %d of %d records arrived, %d of them twice%n", NAMES, seen.cardinality(), RECORDS, twice);
    return seen.cardinality() == RECORDS && twice == 0;
  }
}
