package io.confluent.connect.avro;

import com.fasterxml.jackson.databind.ObjectMapper;
import io.apicurio.registry.utils.converter.avro.AvroData;
import java.io.ByteArrayOutputStream;
import java.net.URI;
import java.nio.ByteBuffer;
import java.util.Map;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.storage.Converter;

/** Stands in for Confluent's converter, which Maven Central lacks. Apicurio's AvroData maps the schemas, and Apache Avro writes the data. */
public class AvroConverter implements Converter {
    private static final ObjectMapper JSON = new ObjectMapper();
    private final AvroData data = new AvroData(100);
    private String registry;

    public void configure(Map<String, ?> settings, boolean isKey) {
        registry = (String) settings.get("schema.registry.url");
    }

    public byte[] fromConnectData(String topic, Schema schema, Object value) {
        if (value == null) {
            return null;
        }
        try {
            var avro = data.fromConnectSchema(schema);
            var datum = schema.type() == Schema.Type.STRING ? value : data.fromConnectData(schema, value);
            var out = new ByteArrayOutputStream();
            out.write(ByteBuffer.allocate(5).putInt(1, register(avro.toString())).array());
            new GenericDatumWriter<>(avro).write(datum, EncoderFactory.get().directBinaryEncoder(out, null));
            return out.toByteArray();
        } catch (java.io.IOException e) {
            throw new DataException(e);
        }
    }

    private int register(String schema) throws java.io.IOException {
        var request = URI.create(registry + "/subjects/java/versions").toURL().openConnection();
        request.setDoOutput(true);
        request.setRequestProperty("Content-Type", "application/json");
        JSON.writeValue(request.getOutputStream(), Map.of("schema", schema));
        return JSON.readTree(request.getInputStream()).get("id").asInt();
    }

    public SchemaAndValue toConnectData(String topic, byte[] value) {
        throw new DataException("this converter is for sources");
    }
}
