import com.fasterxml.jackson.databind.*;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.time.*;
import java.time.temporal.ChronoUnit;
import java.util.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.processor.api.*;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.*;

/** The jobs of conformance/clickstream in Kafka Streams. The arguments are the job, the broker, a directory and the commit interval. */
public class StreamsJobs {
    public record Event(long id, long uid, String page, String country, long cents, String clicked) {}
    public record Profile(long uid, long max_cents) {}

    record Totals(long clicks, long cents, long id) {
        static final Totals NONE = new Totals(0, 0, 0);
        static Totals of(Event e) { return new Totals(1, e.cents, e.id); }
        Totals plus(Totals o) { return new Totals(clicks + o.clicks, cents + o.cents, Math.max(id, o.id)); }
    }
    record Ranked(String page, Totals totals) {}

    static final Duration LATENESS = Duration.ofHours(1);
    static final ObjectMapper JSON = new ObjectMapper();
    static final Serde<String> TEXT = Serdes.String();
    static final Serde<Event> EVENT = json(Event.class);
    static final Serde<Totals> TOTALS = Serdes.serdeFrom(
        (_, t) -> t == null ? null : ByteBuffer.allocate(24).putLong(t.clicks).putLong(t.cents).putLong(t.id).array(),
        (_, bytes) -> {
            if (bytes == null) return null;
            ByteBuffer b = ByteBuffer.wrap(bytes);
            return new Totals(b.getLong(), b.getLong(), b.getLong());
        });

    static <T> Serde<T> json(Class<T> type) {
        ObjectReader reader = JSON.readerFor(type);
        return Serdes.serdeFrom((_, value) -> {
            try { return value == null ? null : JSON.writeValueAsBytes(value); } catch (IOException e) { throw new UncheckedIOException(e); }
        }, (_, bytes) -> {
            try { return bytes == null ? null : reader.<T>readValue(bytes); } catch (IOException e) { throw new UncheckedIOException(e); }
        });
    }

    static KStream<String, Event> events(StreamsBuilder b) { return b.stream("events", Consumed.with(TEXT, EVENT)); }

    static KStream<String, Event> inEventTime(StreamsBuilder b) {
        return b.stream("events", Consumed.with(TEXT, EVENT).withTimestampExtractor((r, _) -> Instant.parse(((Event) r.value()).clicked).toEpochMilli()));
    }

    static KStream<String, Totals> totalsBy(StreamsBuilder b, java.util.function.Function<Event, String> key) {
        return events(b).map((_, e) -> KeyValue.pair(key.apply(e), Totals.of(e))).groupByKey(Grouped.with(TEXT, TOTALS)).reduce(Totals::plus).toStream();
    }

    /** Counts only rise, so the first ten pages are all that the last step needs. */
    static KStream<String, String> topTen(StreamsBuilder b) {
        b.addStateStore(Stores.keyValueStoreBuilder(Stores.inMemoryKeyValueStore("top"), TEXT, TOTALS));
        Comparator<Ranked> order = Comparator.comparing((Ranked r) -> -r.totals.clicks).thenComparing(Ranked::page);
        return totalsBy(b, Event::page).repartition(Repartitioned.with(TEXT, TOTALS).withNumberOfPartitions(1))
            .process(() -> new ContextualProcessor<String, Totals, String, String>() {
                @Override public void process(Record<String, Totals> r) {
                    KeyValueStore<String, Totals> top = context().getStateStore("top");
                    if (top.get(r.key()) == null && top.approximateNumEntries() == 10) {
                        List<Ranked> all = new ArrayList<>();
                        try (var rows = top.all()) { rows.forEachRemaining(row -> all.add(new Ranked(row.key, row.value))); }
                        Ranked last = Collections.max(all, order);
                        if (order.compare(new Ranked(r.key(), r.value()), last) > 0) return;
                        top.delete(last.page);
                        context().forward(r.withKey(last.page).withValue((String) null));
                    }
                    top.put(r.key(), r.value());
                    context().forward(r.withValue("{\"page\":\"" + r.key() + "\",\"clicks\":" + r.value().clicks + ",\"id\":" + r.value().id + "}"));
                }
            }, "top");
    }

    static KStream<String, String> fraud(StreamsBuilder b) {
        // With a history of one hour, the join misses matches whenever the table gets ahead of a backlog of events.
        KTable<String, Profile> profiles = b.table("profiles", Consumed.with(TEXT, json(Profile.class)),
            Materialized.as(Stores.persistentVersionedKeyValueStore("profiles", Duration.ofDays(30))));
        return events(b).join(profiles, (e, p) -> e.cents > p.max_cents ? "{\"id\":" + e.id + ",\"uid\":" + e.uid + ",\"cents\":" + e.cents + "}" : null)
            .filter((_, row) -> row != null);
    }

    static KStream<String, String> sessions(StreamsBuilder b) {
        return inEventTime(b).groupByKey().windowedBy(SessionWindows.ofInactivityGapAndGrace(Duration.ofMinutes(30), LATENESS))
            .aggregate(() -> Totals.NONE, (_, e, t) -> t.plus(Totals.of(e)), (_, x, y) -> x.plus(y), Materialized.with(TEXT, TOTALS))
            .toStream().map((w, t) -> {
                String key = "{\"uid\":" + w.key() + ",\"began\":\"" + w.window().startTime() + "\",\"ended\":\"" + w.window().endTime() + "\"";
                return KeyValue.pair(key + "}", t == null ? null : key + ",\"clicks\":" + t.clicks + ",\"id\":" + t.id + "}");
            });
    }

    static KStream<String, String> deduplicated(StreamsBuilder b) {
        b.addStateStore(Stores.windowStoreBuilder(Stores.inMemoryWindowStore("seen", LATENESS, Duration.ofMillis(1), false), Serdes.Long(), TEXT));
        return inEventTime(b).processValues(() -> new ContextualFixedKeyProcessor<String, Event, String>() {
            @Override public void process(FixedKeyRecord<String, Event> r) {
                WindowStore<Long, String> seen = context().getStateStore("seen");
                Event e = r.value();
                if (seen.fetch(e.id, r.timestamp()) != null) return;
                seen.put(e.id, "", r.timestamp());
                context().forward(r.withValue(
                    "{\"id\":" + e.id + ",\"uid\":" + e.uid + ",\"page\":\"" + e.page + "\",\"cents\":" + e.cents + ",\"clicked\":\"" + e.clicked + "\"}"));
            }
        }, "seen");
    }

    static KStream<String, String> daily(StreamsBuilder b) {
        return totalsBy(b, e -> "{\"began\":\"" + Instant.parse(e.clicked).truncatedTo(ChronoUnit.DAYS) + "\",\"country\":\"" + e.country + "\"")
            .map((key, t) -> KeyValue.pair(key + "}", key + ",\"clicks\":" + t.clicks + ",\"cents\":" + t.cents + ",\"id\":" + t.id + "}"));
    }

    public static void main(String[] args) {
        Properties config = new Properties();
        config.put("application.id", args[0]);
        config.put("bootstrap.servers", args[1]);
        config.put("state.dir", args[2]);
        config.put("commit.interval.ms", args[3]);
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("producer.transaction.timeout.ms", "120000");
        config.put("dsl.store.suppliers.class", BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers.class);
        StreamsBuilder b = new StreamsBuilder();
        KStream<String, String> rows = switch (args[0]) {
            case "top_ten" -> topTen(b);
            case "fraud" -> fraud(b);
            case "sessions" -> sessions(b);
            case "deduplicated" -> deduplicated(b);
            case "daily" -> daily(b);
            default -> throw new IllegalArgumentException(args[0]);
        };
        rows.to(args[0], Produced.with(TEXT, TEXT));
        KafkaStreams streams = new KafkaStreams(b.build(), config);
        streams.setUncaughtExceptionHandler(e -> {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.start();
    }
}
