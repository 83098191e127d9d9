import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * Counts the values of the topic words into the topic counts until its input ends. It has a repartition topic and a changelog, and runs
 * with Kafka Streams 2.1 and later. The arguments are the brokers, processing.guarantee and state.dir.
 */
public class Count {
    public static void main(String[] args) throws Exception {
        Properties config = new Properties();
        config.put("application.id", "count");
        config.put("bootstrap.servers", args[0]);
        config.put("processing.guarantee", args[1]);
        config.put("state.dir", args[2]);
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        config.put("cache.max.bytes.buffering", "0"); // each word has an output
        config.put("statestore.cache.max.bytes", "0");
        config.put("consumer.session.timeout.ms", "15000");
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("words").groupBy((key, word) -> word)
            .count(Materialized.as(Stores.inMemoryKeyValueStore("counts")))
            .toStream().mapValues(n -> n.toString()).to("counts");
        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.start();
        System.in.readAllBytes();
        streams.close();
    }
}
