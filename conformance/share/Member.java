// A member of a share group: see doc.go for the command line and what it prints.
import java.time.Duration;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;

public class Member {
    public static void main(String[] args) throws Exception {
        Properties p = new Properties();
        p.put("bootstrap.servers", args[0]);
        p.put("group.id", args[1]);
        p.put("share.acknowledgement.mode", "explicit");
        for (String setting : List.of(args).subList(3, args.length)) {
            String[] pair = setting.split("=", 2);
            p.put(pair[0], pair[1]);
        }
        try (KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[2]));
            Thread end = new Thread(() -> { // when the input ends
                try {
                    while (System.in.read() >= 0) { }
                } catch (java.io.IOException e) {
                    System.err.println(e);
                }
                consumer.wakeup();
            });
            end.setDaemon(true);
            end.start();
            try {
                for (;;) {
                    step(consumer);
                }
            } catch (org.apache.kafka.common.errors.WakeupException e) {
                // it was asked to leave
            }
        }
        System.out.println("left");
    }

    static void step(KafkaShareConsumer<String, String> consumer) throws Exception {
        // A poll that ends together with a fetch can leave the client idle for the next one, so it is shorter than fetch.max.wait.ms.
        ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(100));
        Map<ConsumerRecord<String, String>, AcknowledgeType> sent = new LinkedHashMap<>();
        for (ConsumerRecord<String, String> r : records) {
            System.out.println("got " + r.partition() + " " + r.offset() + " " + r.deliveryCount().get() + " " + r.value()
                + " " + System.currentTimeMillis());
            AcknowledgeType type = AcknowledgeType.ACCEPT;
            switch (r.value().split("-")[0]) {
                case "reject": type = AcknowledgeType.REJECT; break;
                case "never": type = AcknowledgeType.RELEASE; break;
                case "again": type = r.deliveryCount().get() < 2 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT; break;
                case "hold":
                    if (r.deliveryCount().get() == 1) {
                        System.out.flush();
                        Thread.sleep(Long.MAX_VALUE);
                    }
                    break;
            }
            consumer.acknowledge(r, type);
            sent.put(r, type);
        }
        Map<Integer, KafkaException> failures = new HashMap<>();
        consumer.commitSync().forEach((partition, result) -> result.ifPresent(e -> failures.put(partition.partition(), e)));
        sent.forEach((r, type) -> {
            KafkaException e = failures.get(r.partition());
            String place = r.partition() + " " + r.offset() + " ";
            System.out.println(e == null ? "done " + place + type.toString().toLowerCase() : "failed " + place + e.getClass().getName());
        });
        System.out.flush();
    }
}
