// Runs instances of applications of Kafka Streams: see doc.go for what it reads and prints.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.TaskMetadata;
import org.apache.kafka.streams.ThreadMetadata;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers;

public class App {
    static final Map<String, KafkaStreams> running = new ConcurrentHashMap<>();

    public static void main(String[] args) throws Exception {
        Thread watch = new Thread(App::watch);
        watch.setDaemon(true);
        watch.start();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            String[] words = line.split(" ");
            if (words[0].equals("start")) {
                start(args[0], args[1], words);
            } else {
                running.remove(words[1]).close(Duration.ofMinutes(1));
                say(words[1], "closed");
            }
        }
        for (KafkaStreams one : running.values()) {
            one.close(Duration.ofMinutes(1));
        }
    }

    static synchronized void say(String instance, String what) {
        System.out.println(instance + " " + what);
    }

    static void start(String bootstrap, String state, String[] words) {
        String name = words[1];
        Properties config = new Properties();
        config.put("bootstrap.servers", bootstrap);
        config.put("application.id", words[2]);
        config.put("client.id", name);
        config.put("state.dir", state + "/" + name);
        config.put("default.key.serde", Serdes.StringSerde.class.getName());
        config.put("default.value.serde", Serdes.StringSerde.class.getName());
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("commit.interval.ms", "100");
        config.put("statestore.cache.max.bytes", "0"); // so that each record changes the output
        config.put("dsl.store.suppliers.class", BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers.class.getName());
        for (String setting : Arrays.asList(words).subList(4, words.length)) {
            String[] pair = setting.split("=", 2);
            config.put(pair[0], pair[1]);
        }
        KafkaStreams streams = new KafkaStreams(topology(words[2], words[3]).build(), config);
        streams.setUncaughtExceptionHandler(e -> {
            say(name, "failed " + String.valueOf(e.getCause() == null ? e : e.getCause()).replace('\n', ' '));
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.setStateListener((now, before) -> say(name, "state " + now));
        running.put(name, streams);
        streams.start();
    }

    /** Counts the words of the topic "lines"; "letters" counts their first letters, too. "garbage" takes each word for the same one. */
    static StreamsBuilder topology(String application, String which) {
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> words = builder.<String, String>stream("lines")
            .flatMapValues(line -> Arrays.asList((which.equals("garbage") ? line.replaceAll("[^ ]+", "frequent-0") : line).split(" ")));
        count(words, "words", application + ".words");
        if (which.equals("letters")) {
            count(words.mapValues(word -> word.substring(0, 1)), "letters", application + ".letters");
        }
        return builder;
    }

    static void count(KStream<String, String> values, String store, String to) {
        values.groupBy((key, value) -> value, Grouped.as(store)).count(Materialized.as(store))
            .toStream().mapValues(String::valueOf).to(to, Produced.with(Serdes.String(), Serdes.String()));
    }

    /** Prints the tasks of each instance whenever they change. */
    static void watch() {
        Map<String, String> before = new TreeMap<>();
        for (;;) {
            running.forEach((name, streams) -> {
                TreeSet<String> tasks = new TreeSet<>();
                if (streams.state().isRunningOrRebalancing()) {
                    for (ThreadMetadata thread : streams.metadataForLocalThreads()) {
                        for (TaskMetadata task : thread.activeTasks()) {
                            tasks.add("active:" + task.taskId());
                        }
                        for (TaskMetadata task : thread.standbyTasks()) {
                            tasks.add("standby:" + task.taskId());
                        }
                    }
                }
                String now = String.join(" ", tasks);
                if (!now.equals(before.getOrDefault(name, ""))) {
                    say(name, "tasks " + now);
                }
                before.put(name, now);
            });
            try {
                Thread.sleep(50);
            } catch (InterruptedException e) {
                return;
            }
        }
    }
}
