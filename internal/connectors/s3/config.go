// Package s3 copies records to files in a bucket of S3, or of a store that speaks its protocol.
package s3

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/tags"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/java/classname"
	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// Sink writes the records of each partition to a sequence of files.
var Sink = connect.Sink{
	Class: "io.confluent.connect.s3.S3SinkConnector", Version: "1.0", Aliases: []string{"S3SinkConnector"},
	Doc: "Writes records to files in an S3 bucket.", Config: definition, Open: open, Async: true, Parts: true,
}

const (
	partitioners       = "io.confluent.connect.storage.partitioner."
	defaultPartitioner = partitioners + "DefaultPartitioner"
	dailyPartitioner   = partitioners + "DailyPartitioner"
	hourlyPartitioner  = partitioners + "HourlyPartitioner"
	timePartitioner    = partitioners + "TimeBasedPartitioner"
	fieldPartitioner   = partitioners + "FieldPartitioner"

	formats       = "io.confluent.connect.s3.format."
	jsonFormat    = formats + "json.JsonFormat"
	bytesFormat   = formats + "bytearray.ByteArrayFormat"
	avroFormat    = formats + "avro.AvroFormat"
	parquetFormat = formats + "parquet.ParquetFormat"
)

var (
	lenient         = connect.Lenient()
	allPartitioners = []string{defaultPartitioner, dailyPartitioner, hourlyPartitioner, timePartitioner, fieldPartitioner}
	allFormats      = []string{jsonFormat, bytesFormat, parquetFormat, avroFormat}
)

// The names of keys and values are those of Confluent's connector.
var (
	bucket    = connect.Required[string]("s3.bucket.name", "The bucket. It must exist.", connect.NotEmpty(), connect.RefuseIf(badBucket))
	region    = connect.Optional("s3.region", "us-west-2", "The region of the bucket. If it is not set and store.url names a region of Amazon, that one applies.")
	storeURL  = connect.Optional("store.url", "", "The address of the store, such as http://localhost:9000. By default it is Amazon's for the region.", connect.Check(checkURL))
	pathStyle = connect.Optional("s3.path.style.access.enabled", true, "Whether requests name the bucket in the path instead of the host name.")
	wanMode   = connect.Optional("s3.wan.mode", false, "Whether to use S3 Transfer Acceleration. It applies only without store.url.", lenient)
	accessKey = connect.Optional("aws.access.key.id", "", "The access key. By default it comes from the worker's environment or from ~/.aws/credentials.")
	secretKey = connect.Optional("aws.secret.access.key", connect.Password(""), "The secret of the access key.")
	provider  = connect.Optional(providerKey, "", "The role to authenticate with: "+aws.ProviderDoc+".", lenient, connect.RefuseIf(badProvider))
	partSize  = connect.Optional("s3.part.size", 26214400, "A longer file is uploaded in parts of this many bytes. Each open file buffers about this much, in memory or on disk.", connect.AtLeast(5<<20), connect.AtMost(1<<30))
	proxyURL  = connect.Optional("s3.proxy.url", "", "An HTTP proxy, such as http://proxy:3128. By default HTTPS_PROXY and HTTP_PROXY apply.", lenient, connect.Check(checkURL))
	proxyUser = connect.Optional("s3.proxy.user", "", "The user of the proxy.")
	proxyPass = connect.Optional("s3.proxy.password", connect.Password(""), "The password of that user.")

	encryption  = connect.Optional("s3.ssea.name", "", "Server-side encryption: AES256, aws:kms or aws:kms:dsse. By default the setting of the bucket applies.", lenient, connect.AnyCase("", "AES256", "aws:kms", "aws:kms:dsse"))
	kmsKey      = connect.Optional("s3.sse.kms.key.id", "", "The KMS key for aws:kms and aws:kms:dsse. By default it is the key that AWS manages.", needsEncryption("s3.sse.kms.key.id", "aws:kms"))
	customerKey = connect.Optional("s3.sse.customer.key", connect.Password(""), "Your own key for AES256 (SSE-C): 32 bytes in base64.", lenient, connect.Check(checkCustomerKey), needsEncryption("s3.sse.customer.key", "AES256"))
	cannedACL   = connect.Optional("s3.acl.canned", "", "The canned ACL of each file.", lenient,
		connect.AnyCase("", "private", "public-read", "public-read-write", "authenticated-read", "aws-exec-read", "bucket-owner-read", "bucket-owner-full-control", "log-delivery-write"))
	tagging    = connect.Optional("s3.object.tagging", false, "Whether each file gets the tags startOffset, endOffset and recordCount.", lenient)
	extraTags  = connect.Optional("s3.object.tagging.key.value.pairs", []string(nil), "Up to seven more tags for s3.object.tagging, as key:value.", lenient, connect.Check(func(pairs []string) error { _, err := tagsOf(pairs); return err }))
	onTagError = connect.Optional("s3.object.behavior.on.tagging.error", "ignore", "What happens when the store refuses the tags: ignore logs a warning, fail fails the task.", lenient, connect.AnyCase("ignore", "fail"))

	topicsDir = connect.Optional("topics.dir", "topics", "The prefix of all file names.")
	dirDelim  = connect.Optional("directory.delim", "/", "The separator of directories in a file name.", connect.NotEmpty())
	fileDelim = connect.Optional("file.delim", "+", "The separator of topic, partition and offset in a file name.", connect.NotEmpty())
	padWidth  = connect.Optional("filename.offset.zero.pad.width", 10, "The number of digits of the offset in a file name.", lenient, connect.AtLeast(0), connect.AtMost(100))

	partition = connect.Optional("partitioner.class", defaultPartitioner,
		"What selects the directory of a record: DefaultPartitioner (its partition), DailyPartitioner, HourlyPartitioner, "+
			"TimeBasedPartitioner or FieldPartitioner.",
		connect.OneOf(allPartitioners...), connect.ShortNames(allPartitioners...), connect.RefuseIf(incompletePartitioner))
	partitionFields = connect.Optional("partition.field.name", []string(nil), "For FieldPartitioner: the fields whose values name the directories. A dot selects a nested field.")
	duration        = connect.Optional("partition.duration.ms", -time.Millisecond, "For TimeBasedPartitioner: the span of time of one directory.", lenient)
	pathFormat      = connect.Optional("path.format", "", "For TimeBasedPartitioner: the directory as a pattern of Joda-Time, such as 'year'=YYYY/'month'=MM/'day'=dd.")
	locale          = connect.Optional("locale", "", "The language of the names of months and days in path.format. Only English is supported; numbers are the same in every locale.")
	zone            = connect.Optional("timezone", "UTC", "The time zone of directories and of rotate.schedule.interval.ms.", connect.Check(func(name string) error { _, err := time.LoadLocation(name); return err }))
	extractor       = connect.Optional("timestamp.extractor", "Record", "The time of a record for the time-based partitioners: Record (its timestamp), RecordField (timestamp.field), or Wallclock (the time of processing).", lenient, connect.Check(checkExtractor))
	timeField       = connect.Optional("timestamp.field", "timestamp", "For RecordField: the field with the time, in milliseconds or in ISO 8601. A dot selects a nested field.")

	flushSize = connect.Required[int]("flush.size", "The number of records of a partition after which its open files are committed to S3.",
		connect.AtLeast(1))
	flushBytes = connect.Optional("flush.bytes", int64(0),
		"The number of bytes, before compression, after which a partition's open files are committed. 0: no limit.", connect.AtLeast(0))
	rotate = connect.Optional("rotate.interval.ms", -1,
		"Open files are committed when a record is this much later than their first record. -1: no limit.", connect.AtLeast(-1))
	schedule = connect.Optional("rotate.schedule.interval.ms", -time.Millisecond,
		"Open files are committed at this wall-clock interval, counted from midnight, even if no record arrives. -1: never.", lenient)
	rotateOnDir = connect.Optional("rotate.file.on.partition.change", true,
		"Whether open files are committed when a time-based partitioner selects another directory. Set it to false if records are far out of order.",
		lenient)
	maxOpen = connect.Optional("partitioner.max.open.files", 100,
		"A partition's open files are committed when they would span more directories than this. -1: no limit.", lenient, connect.AtLeast(-1))

	format = connect.Optional("format.class", jsonFormat,
		"JsonFormat writes a line of JSON for each record. ByteArrayFormat writes bytes and strings unchanged. "+
			"ParquetFormat and AvroFormat need records with a schema.", formatOf(allFormats...))
	decimals = connect.Optional("json.decimal.format", "BASE64",
		"How JsonFormat writes decimals: BASE64 or NUMERIC.", lenient, connect.AnyCase("BASE64", "NUMERIC"))
	extension = connect.Optional("format.bytearray.extension", ".bin", "The extension of the files of ByteArrayFormat.")
	separator = connect.Optional("format.bytearray.separator", "\n",
		"What ByteArrayFormat writes after each record. By default it is a line feed.", connect.NullDefault())
	compression = connect.Optional("s3.compression.type", "none", "The compression of JsonFormat and ByteArrayFormat: none or gzip.",
		connect.AnyCase("none", "gzip"), connect.RefuseIf(gzipOfSchemaFiles))
	gzipLevel = connect.Optional("s3.compression.level", -1, "The level of gzip, from 0 to 9. -1: its default.",
		lenient, connect.AtLeast(-1), connect.AtMost(9))
	storeKeys = connect.Optional("store.kafka.keys", false, "Whether the keys are written to a file beside the values.", lenient,
		needsFormat("store.kafka.keys", "keys.format.class", allFormats...))
	keysFormat = connect.Optional("keys.format.class", jsonFormat, "The format of that file, as in format.class. store.kafka.keys needs it.",
		connect.NullDefault(), connect.ShortNames(allFormats...))
	storeHeaders  = connect.Optional("store.kafka.headers", false, "Whether the headers are written to a file beside the values.", lenient, needsFormat("store.kafka.headers", "headers.format.class", jsonFormat, parquetFormat, avroFormat))
	headersFormat = connect.Optional("headers.format.class", jsonFormat,
		"The format of that file: JsonFormat, ParquetFormat or AvroFormat. store.kafka.headers needs it.",
		connect.NullDefault(), connect.ShortNames(allFormats...))

	parquetCodec = connect.Optional("parquet.codec", "snappy", "The compression of ParquetFormat: none, snappy, gzip, zstd, lz4 or brotli.",
		lenient, connect.AnyCase("none", "snappy", "gzip", "zstd", "lz4", "brotli"))
	logicalTypes = connect.Optional("parquet.logical.types", "auto", "Whether ParquetFormat uses the logical types that Kafka Connect lacks, "+
		"such as Avro's timestamp-micros. auto: it does unless the topic's directory has files without them.", connect.AnyCase("auto", "true", "false"))
	avroCodec = connect.Optional("avro.codec", "null", "The compression of AvroFormat: null, deflate, snappy or zstandard.",
		lenient, connect.AnyCase("null", "deflate", "snappy", "zstandard"))
	avroMetaData  = connect.Optional("connect.meta.data", true, "Whether the schemas of Avro files have the connect.* properties.", lenient)
	compatibility = connect.Optional("schema.compatibility", "NONE", "For Parquet and Avro. NONE: each change of schema ends the file. "+
		"BACKWARD, FORWARD and FULL: a record joins the open file if that has all its fields.",
		lenient, connect.AnyCase("NONE", "BACKWARD", "FORWARD", "FULL"))

	onNull       = connect.Optional("behavior.on.null.values", "fail", "What happens to a tombstone: fail refuses it, ignore skips it, write stores its key in tombstone.encoded.partition.", connect.AnyCase("fail", "ignore", "write"), connect.RefuseIf(tombstonesWithoutKeys))
	tombstoneDir = connect.Optional("tombstone.encoded.partition", "tombstone", "The directory of the keys of tombstones.", lenient, connect.NotEmpty())
	reportNull   = connect.Optional("report.null.values.to.dlq", false, "Whether the dead-letter queue gets the tombstones that are skipped.", lenient)

	definition = connect.ConfigDef{bucket, region, storeURL, pathStyle, wanMode, accessKey, secretKey, provider, partSize, proxyURL, proxyUser, proxyPass,
		encryption, kmsKey, customerKey, cannedACL, tagging, extraTags, onTagError, topicsDir, dirDelim, fileDelim, padWidth,
		partition, partitionFields, duration, pathFormat, locale, zone, extractor, timeField, flushSize, flushBytes, rotate, schedule, rotateOnDir, maxOpen,
		format, decimals, extension, separator, compression, gzipLevel, storeKeys, keysFormat, storeHeaders, headersFormat, onNull, tombstoneDir, reportNull,
		parquetCodec, logicalTypes, avroCodec, avroMetaData, compatibility, conditionalWrites, unavailable.WatchKey,

		connect.Refused("storage.class", "For another store with the protocol of S3, set store.url.", "io.confluent.connect.s3.storage.S3Storage"),
		connect.Refused("s3.credentials.provider.*", useKeys),
		connect.Refused("s3.schema.partition.affix.type", "Put the name of the schema into a field and use FieldPartitioner.", "NONE"),

		connect.Ignored("enhanced.avro.schema.support", "Files have enumerations as strings and unions as structs, as the converter gives them."),
		connect.Ignored("allow.optional.map.keys", "The schema of a map's keys may always be optional."),
		connect.Ignored("schemas.cache.config, schema.cache.size", "A schema is kept as long as records use it."),
		connect.Ignored("schema.generator.class, hive.*", "The S3 sink has no Hive integration."),
		connect.Ignored("s3.part.retries, s3.retry.backoff.ms, retry.backoff.ms", "A request that fails with a temporary error is repeated until it succeeds, at most 10 seconds apart."),
		connect.Ignored("s3.send.digest", "Every upload has Content-MD5."),
		connect.Ignored("s3.elastic.buffer.enable, s3.elastic.buffer.init.capacity", "Buffers always grow as they fill."),
		connect.Ignored("s3.http.send.expect.continue, max.write.duration.ms, max.files.scan.limit, shutdown.timeout.ms", "They tune Java's clients of S3 and Kafka."),
	}
)

const useKeys = "Set aws.access.key.id and aws.secret.access.key, or give the worker AWS_ACCESS_KEY_ID, ~/.aws/credentials, or a role by AWS_WEB_IDENTITY_TOKEN_FILE."

// text returns a key for the checks of that same key, which cannot refer to its variable.
func text(c connect.Config, key string) string {
	value, _ := c.Lookup(key)
	return strings.TrimSpace(value)
}

func checkURL(text string) error {
	if text == "" {
		return nil
	}
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.Path != "" && u.Path != "/" {
		return errors.New("expected a URL without a path, such as http://localhost:9000")
	}
	return nil
}

func badBucket(c connect.Config) error {
	if err := s3utils.CheckValidBucketName(text(c, "s3.bucket.name")); err != nil {
		return fmt.Errorf("s3.bucket.name must be only the name of the bucket; a prefix goes into topics.dir: %w", err)
	}
	return nil
}

const providerKey = "s3.credentials.provider.class"

func badProvider(c connect.Config) error {
	p, err := aws.ParseProvider(text(c, providerKey))
	if p != aws.Local && accessKey.Get(c) != "" {
		return errors.New(providerKey + " names a role, so remove aws.access.key.id")
	}
	return err
}

func checkCustomerKey(key connect.Password) error {
	if raw, err := base64.StdEncoding.DecodeString(string(key)); key != "" && (err != nil || len(raw) != 32) {
		return errors.New("the key must be 32 bytes in base64")
	}
	return nil
}

func needsEncryption(key, algorithm string) connect.Option {
	return connect.RefuseIf(func(c connect.Config) error {
		if text(c, key) != "" && !strings.HasPrefix(encryption.Get(c), algorithm) {
			return fmt.Errorf("%s has no effect unless s3.ssea.name is %s", key, algorithm)
		}
		return nil
	})
}

// tagsOf parses s3.object.tagging.key.value.pairs.
func tagsOf(pairs []string) (map[string]string, error) {
	if len(pairs) > 7 {
		return nil, errors.New("an object has at most 10 tags, and the sink sets 3 of them")
	}
	all := map[string]string{}
	for _, pair := range pairs {
		key, value, found := strings.Cut(pair, ":")
		if !found {
			return nil, fmt.Errorf("%q is not key:value", pair)
		}
		all[key] = value
	}
	_, err := tags.MapToObjectTags(all)
	return all, err
}

func formatOf(classes ...string) connect.Option {
	return func(k *connect.KeyInfo) {
		connect.ShortNames(classes...)(k)
		connect.Recommend(func(connect.Config) []string { return classes })(k)
		connect.Check(func(class string) error {
			if !slices.Contains(classes, class) {
				return fmt.Errorf("classes of Java cannot be loaded; use %s", strings.Join(classes, " or "))
			}
			return nil
		})(k)
	}
}

// needsFormat also refuses a format that is not set, because Confluent's connector writes Avro then.
func needsFormat(key, formatKey string, classes ...string) connect.Option {
	return connect.RefuseIf(func(c connect.Config) error {
		if strings.EqualFold(text(c, key), "true") && !slices.Contains(classes, classname.Full(text(c, formatKey), classes...)) {
			return fmt.Errorf("%s needs %s set to %s", key, formatKey, strings.Join(classes, " or "))
		}
		return nil
	})
}

func gzipOfSchemaFiles(c connect.Config) error {
	if strings.EqualFold(text(c, "s3.compression.type"), "gzip") && needsSchema(format.Get(c)) {
		return errors.New("s3.compression.type does not apply to Parquet and Avro; set parquet.codec or avro.codec")
	}
	return nil
}

var errTombstoneKeys = errors.New("behavior.on.null.values=write stores the keys of tombstones, so it needs store.kafka.keys=true")

func tombstonesWithoutKeys(c connect.Config) error {
	if strings.EqualFold(text(c, "behavior.on.null.values"), "write") && !storeKeys.Get(c) {
		return errTombstoneKeys
	}
	return nil
}

// extractorName accepts the short names and the names of Java's classes.
func extractorName(class string) string {
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(class), timePartitioner+"$"), "TimestampExtractor")
}

func checkExtractor(class string) error {
	if !slices.Contains([]string{"Record", "RecordField", "Wallclock"}, extractorName(class)) {
		return errors.New("classes of Java cannot be loaded; use Record, RecordField or Wallclock")
	}
	return nil
}

func incompletePartitioner(c connect.Config) error {
	_, err := newPartitioner(c, classname.Full(text(c, "partitioner.class"), allPartitioners...))
	return err
}
