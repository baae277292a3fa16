import java.nio.charset.StandardCharsets;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Usage: FlinkCopy SERVERS CHECKPOINTS [CHECKPOINT]. Copies the topic "lines" to the topic "copies"
 * exactly once, with the first word of each line as its key. It resumes from CHECKPOINT if given.
 */
public class FlinkCopy {
    /** Fails once after a checkpoint, when the sink has records in an open transaction. */
    static class FailOnce implements MapFunction<String, String>, CheckpointListener {
        private static final AtomicBoolean hasFailed = new AtomicBoolean();
        private int linesSinceCheckpoint = -1;

        @Override
        public void notifyCheckpointComplete(long checkpoint) {
            linesSinceCheckpoint = 0;
        }

        @Override
        public String map(String line) {
            if (linesSinceCheckpoint >= 0 && ++linesSinceCheckpoint > 10
                    && !hasFailed.getAndSet(true)) {
                System.out.println("the planned failure");
                throw new IllegalStateException("the planned failure");
            }
            return line;
        }
    }

    static class FirstWord implements SerializationSchema<String> {
        @Override
        public byte[] serialize(String line) {
            return line.split(" ")[0].getBytes(StandardCharsets.UTF_8);
        }
    }

    public static void main(String[] arguments) throws Exception {
        var settings = new Configuration();
        for (String name : new String[] {"rest.address", "rest.bind-address", "taskmanager.host",
                "taskmanager.bind-host", "jobmanager.rpc.address", "jobmanager.bind-host"}) {
            settings.setString(name, "127.0.0.1");
        }
        settings.setString("execution.checkpointing.interval", "1s");
        settings.setString("execution.checkpointing.dir", "file://" + arguments[1]);
        if (arguments.length > 2) {
            settings.setString("execution.state-recovery.path", "file://" + arguments[2]);
        }

        var source = KafkaSource.<String>builder()
                .setBootstrapServers(arguments[0])
                .setTopics("lines")
                .setGroupId("flink")
                .setStartingOffsets(OffsetsInitializer.earliest())
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .build();
        var sink = KafkaSink.<String>builder()
                .setBootstrapServers(arguments[0])
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix("flink")
                // Flink's default of one hour exceeds the longest timeout that Kafka allows.
                .setProperty("transaction.timeout.ms", "900000")
                .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                        .setTopic("copies")
                        .setKeySerializationSchema(new FirstWord())
                        .setValueSerializationSchema(new SimpleStringSchema())
                        .build())
                .build();

        var environment = StreamExecutionEnvironment.createLocalEnvironment(2, settings);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "lines").uid("source")
                .map(new FailOnce())
                .sinkTo(sink).uid("sink");
        environment.execute();
    }
}
