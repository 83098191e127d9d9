import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Driver {
    public static void main(String[] args) {
        String topic = args[1];
        Properties settings = new Properties();
        settings.put("bootstrap.servers", args[0]);
        for (String codec : args[2].split(",")) {
            settings.put("compression.type", codec);
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                for (int i = 0; i < Integer.parseInt(args[3]); i++) {
                    String key = codec + "-" + i;
                    producer.send(new ProducerRecord<>(topic, key, key.repeat(20)));
                }
            }
        }
        settings.put("group.id", topic);
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", "false");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            for (int left = Integer.parseInt(args[4]); left > 0; ) {
                for (var record : consumer.poll(1000)) {
                    System.out.println(record.offset() + " " + record.key() + " " + record.value());
                    left--;
                }
            }
            consumer.commitSync();
        }
    }
}
