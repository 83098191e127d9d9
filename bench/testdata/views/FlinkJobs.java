import java.util.Map;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.*;

/** The jobs of conformance/clickstream in Flink SQL. The arguments are the job, the broker, a directory and the checkpoint interval. */
public class FlinkJobs {
    /** The key is null for appended output. */
    record Job(String columns, String key, String watermark, String query) {}

    static final String IN_EVENT_TIME = ", watermark for clicked as clicked - interval '1' hour";
    static final String IN_RECORD_TIME = ", watermark for rowtime as rowtime - interval '0.001' second";

    static final Map<String, Job> JOBS = Map.of(
        "top_ten", new Job("page string, clicks bigint, id bigint", "page", "", """
            select page, clicks, id from (
              select *, row_number() over (order by clicks desc, page) as place
              from (select page, count(*) as clicks, max(id) as id from events group by page))
            where place <= 10"""),
        "fraud", new Job("id bigint, uid bigint, cents bigint", null, IN_RECORD_TIME, """
            select p.id, p.uid, p.cents from events p join profiles for system_time as of p.rowtime r on r.uid = p.uid
            where p.cents > r.max_cents"""),
        "sessions", new Job("uid bigint, began timestamp(3), ended timestamp_ltz(3), clicks bigint, id bigint", "uid, began", IN_EVENT_TIME, """
            select uid, session_start(clicked, interval '30' minute), max(clicked), count(*), max(id)
            from events group by uid, session(clicked, interval '30' minute)"""),
        "deduplicated", new Job("id bigint, uid bigint, page string, cents bigint, clicked timestamp_ltz(3)", null, "", """
            select id, uid, page, cents, clicked from (select *, row_number() over (partition by id order by proctime()) as place from events)
            where place = 1"""),
        "daily", new Job("began date, country string, clicks bigint, cents bigint, id bigint", "began, country", "", """
            select cast(clicked as date), country, count(*), sum(cents), max(id) from events group by cast(clicked as date), country"""));

    public static void main(String[] args) throws Exception {
        String name = args[0];
        Job job = JOBS.get(name);
        Configuration config = Configuration.fromMap(Map.of(
            "parallelism.default", "1", "pipeline.object-reuse", "true", "table.local-time-zone", "UTC", "restart-strategy.type", "none",
            "execution.checkpointing.dir", "file://" + args[2], "execution.checkpointing.interval", args[3] + " ms",
            "rest.bind-address", "127.0.0.1", "jobmanager.bind-host", "127.0.0.1", "taskmanager.bind-host", "127.0.0.1"));
        if (name.equals("top_ten") || name.equals("daily")) {
            config.setString("table.exec.mini-batch.enabled", "true");
            config.setString("table.exec.mini-batch.allow-latency", args[3] + " ms");
            config.setString("table.exec.mini-batch.size", "20000");
        }
        TableEnvironment tables = TableEnvironment.create(config);
        String cluster = "'properties.bootstrap.servers' = '" + args[1] + "', 'value.format' = 'json', 'value.json.timestamp-format.standard' = 'ISO-8601'";
        String source = cluster + ", 'properties.group.id' = '" + name + "', 'properties.isolation.level' = 'read_committed'";
        tables.executeSql("""
            create table events (id bigint, uid bigint, page string, country string, cents bigint, clicked timestamp_ltz(3),
              rowtime timestamp_ltz(3) metadata from 'timestamp' %s)
            with ('connector' = 'kafka', 'topic' = 'events', 'scan.startup.mode' = 'earliest-offset', %s)""".formatted(job.watermark, source));
        tables.executeSql("""
            create table profiles (uid bigint, max_cents bigint, rowtime timestamp_ltz(3) metadata from 'timestamp' %s, primary key (uid) not enforced)
            with ('connector' = 'upsert-kafka', 'topic' = 'profiles', 'key.format' = 'csv', %s)""".formatted(IN_RECORD_TIME, source));
        String key = job.key == null ? "" : ", primary key (" + job.key + ") not enforced";
        String connector = job.key == null ? "'connector' = 'kafka'" : "'connector' = 'upsert-kafka', 'key.format' = 'json'";
        tables.executeSql("""
            create table output (%s %s) with (%s, 'topic' = '%s', %s, 'sink.delivery-guarantee' = 'exactly-once',
              'sink.transactional-id-prefix' = '%4$s', 'properties.transaction.timeout.ms' = '120000')"""
            .formatted(job.columns, key, connector, name, cluster));
        tables.executeSql("insert into output " + job.query).await();
    }
}
