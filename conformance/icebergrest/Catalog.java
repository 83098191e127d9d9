import jakarta.servlet.http.*;
import java.io.IOException;
import java.math.*;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.util.*;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.*;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.data.*;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.deletes.PositionDelete;
import org.apache.iceberg.expressions.Expressions;
import org.apache.iceberg.hadoop.HadoopCatalog;
import org.apache.iceberg.io.OutputFileFactory;
import org.apache.iceberg.jdbc.JdbcCatalog;
import org.apache.iceberg.rest.*;
import org.apache.iceberg.types.*;
import org.eclipse.jetty.ee10.servlet.*;
import org.eclipse.jetty.server.Server;

/** Catalog PORT DIRECTORY serves the REST catalog of Iceberg's tests. GET /do/ACTION acts on a table as another writer or reader. */
public class Catalog extends HttpServlet {
  static final JdbcCatalog rest = new JdbcCatalog();
  static HadoopCatalog hadoop;

  public static void main(String[] args) throws Exception {
    var conf = new Configuration();
    conf.set("fs.file.impl", "org.apache.hadoop.fs.RawLocalFileSystem");
    rest.setConf(conf);
    rest.initialize("rest", Map.of("uri", "jdbc:sqlite:" + args[1] + "/catalog.db", "warehouse", args[1] + "/rest",
        "clients", "1", "jdbc.strict-mode", "true"));
    hadoop = new HadoopCatalog(conf, args[1] + "/hadoop");
    var context = new ServletContextHandler();
    context.addServlet(new ServletHolder(new RESTCatalogServlet(new RESTCatalogAdapter(rest))), "/*");
    context.addServlet(new ServletHolder(new Catalog()), "/do/*");
    var server = new Server(new InetSocketAddress("127.0.0.1", Integer.parseInt(args[0])));
    server.setHandler(context);
    server.start();
  }

  @Override
  protected void doGet(HttpServletRequest request, HttpServletResponse response) throws IOException {
    try {
      var catalog = request.getParameter("catalog").equals("rest") ? rest : hadoop;
      var table = catalog.loadTable(TableIdentifier.parse(request.getParameter("table")));
      response.getWriter().print(act(table, request.getPathInfo().substring(1), request.getParameter("argument")));
    } catch (Exception e) {
      response.setStatus(500);
      e.printStackTrace(response.getWriter());
    }
  }

  static Object act(Table table, String action, String argument) throws IOException {
    switch (action) {
      case "read" -> {
        var ids = new ArrayList<Long>();
        try (var rows = IcebergGenerics.read(table).useSnapshot(table.snapshot(argument).snapshotId()).build()) {
          rows.forEach(row -> ids.add(((Number) row.getField("id")).longValue()));
        }
        Collections.sort(ids);
        return ids.toString().replace(",", "");
      }
      case "append" -> append(table, Integer.parseInt(argument));
      case "delete" -> delete(table, argument);
      case "tag" -> table.manageSnapshots().createTag(argument, table.currentSnapshot().snapshotId()).commit();
      case "sort" -> table.replaceSortOrder().desc("id").commit();
      case "order" -> {
        return table.sortOrder().fields();
      }
      case "rewrite" -> table.rewriteManifests().clusterBy(file -> 0).commit();
      case "expire" -> table.expireSnapshots().expireOlderThan(Long.MAX_VALUE).commit();
      case "rollback" -> table.manageSnapshots().rollbackTo(table.currentSnapshot().parentId()).commit();
      case "sample" -> sample(table, new Random(Long.parseLong(argument)));
      case "check" -> {
        return check(table);
      }
      default -> throw new IllegalArgumentException(action);
    }
    return "";
  }

  static void append(Table table, int id) throws IOException {
    var row = GenericRecord.create(table.schema()).copy("id", id, "region", "java");
    var key = new PartitionKey(table.spec(), table.schema());
    key.partition(row);
    var writer = new GenericFileWriterFactory.Builder(table).build().newDataWriter(newFile(table), table.spec(), key);
    try (writer) {
      writer.write(row);
    }
    table.newFastAppend().appendFile(writer.toDataFile()).commit();
  }

  /** Deletes the first row of each file of a region, by its position. */
  static void delete(Table table, String region) throws IOException {
    var delta = table.newRowDelta();
    try (var tasks = table.newScan().filter(Expressions.equal("region", region)).planFiles()) {
      for (var task : tasks) {
        var writer = new GenericFileWriterFactory.Builder(table).build().newPositionDeleteWriter(newFile(table), table.spec(), task.partition());
        try (writer) {
          writer.write(PositionDelete.<Record>create().set(task.file().location(), 0));
        }
        delta.addDeletes(writer.toDeleteFile());
      }
    }
    delta.commit();
  }

  static org.apache.iceberg.encryption.EncryptedOutputFile newFile(Table table) {
    return OutputFileFactory.builderFor(table, 0, 0).build().newOutputFile();
  }

  /** Appends the descriptions of files that do not exist. Each stands for one random row, whose values are its bounds. */
  static void sample(Table table, Random random) {
    var append = table.newFastAppend();
    for (int i = 0; i < 100; i++) {
      var values = new HashMap<Integer, ByteBuffer>();
      for (var column : table.schema().columns()) {
        if (random.nextInt(8) > 0) {
          values.put(column.fieldId(), Conversions.toByteBuffer(column.type(), draw(column.type(), random)));
        }
      }
      append.appendFile(DataFiles.builder(table.spec()).withPath(table.location() + "/" + i + ".parquet").withFileSizeInBytes(1)
          .withPartition(partitionOf(table, values)).withMetrics(new Metrics(1L, null, null, null, null, values, values)).build());
    }
    append.commit();
  }

  static Object draw(Type type, Random random) {
    long n = random.nextLong() >> 1 + random.nextInt(63);
    var bytes = new byte[type instanceof Types.FixedType fixed ? fixed.length() : random.nextInt(6)];
    random.nextBytes(bytes);
    return switch (type.typeId()) {
      case BOOLEAN -> n > 0;
      case INTEGER -> (int) n >> 1;
      case DATE -> (int) (n % 700_000);
      case LONG -> n;
      case TIME -> Math.floorMod(n, 86_400_000_000L);
      case TIMESTAMP -> n % 60_000_000_000_000_000L;
      case FLOAT -> n / 8f;
      case DOUBLE -> n / 8d;
      case DECIMAL -> new BigDecimal(BigInteger.valueOf(n).multiply(BigInteger.valueOf(n % 1000)), ((Types.DecimalType) type).scale());
      case STRING -> "a\u00e9\ud83d\ude00".repeat(random.nextInt(3)) + "x".repeat(random.nextInt(2));
      case UUID -> new UUID(random.nextLong(), n);
      default -> ByteBuffer.wrap(bytes);
    };
  }

  static PartitionKey partitionOf(Table table, Map<Integer, ByteBuffer> values) {
    var row = GenericRecord.create(table.schema());
    for (var column : table.schema().columns()) {
      Object value = values == null ? null : Conversions.fromByteBuffer(column.type(), values.get(column.fieldId()));
      row.setField(column.name(), value instanceof CharSequence ? value.toString() : value);
    }
    var key = new PartitionKey(table.spec(), table.schema());
    key.partition(row);
    return key;
  }

  /** Counts the files whose partition is that of their bounds, and that a scan for all these values finds. */
  static int check(Table table) throws IOException {
    int right = 0;
    var order = Comparators.forType(table.spec().partitionType());
    try (var tasks = table.newScan().includeColumnStats().planFiles()) {
      for (var task : tasks) {
        var file = task.file();
        var scan = table.newScan();
        for (var bound : file.lowerBounds().entrySet()) {
          var column = table.schema().findField(bound.getKey());
          if (column.type().typeId() != Type.TypeID.UUID) { // Java orders UUIDs as signed numbers, unlike the specification
            scan = scan.filter(Expressions.equal(column.name(), (Object) Conversions.fromByteBuffer(column.type(), bound.getValue())));
          }
        }
        try (var found = scan.planFiles()) {
          for (var other : found) {
            if (other.file().location().equals(file.location()) && order.compare(file.partition(), partitionOf(table, file.lowerBounds())) == 0) {
              right++;
            }
          }
        }
      }
    }
    return right;
  }
}
