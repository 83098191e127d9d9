package tier

import (
	"reflect"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/network/aws"
)

func parse(t *testing.T, text string) (Settings, error) {
	t.Helper()
	p, err := config.ParseProperties(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	set := p.Map()
	return ParseSettings(func(key string) string { return set[key] })
}

// Properties files that people have for Kafka's plug-ins say the same here.
func TestSettings(t *testing.T) {
	limits, yes := Limits{Fetches: 10}, true
	for name, tc := range map[string]struct {
		text string
		want Settings
	}{
		"off": {"rsm.config.storage.s3.bucket.name=b", Settings{Limits: limits}},
		"a bucket of Amazon's": {`
			remote.log.storage.system.enable=true
			rsm.config.storage.s3.bucket.name=segments
			rsm.config.storage.s3.region=eu-central-1`,
			Settings{Enabled: true, Limits: limits, S3: &S3{Bucket: "segments", Region: "eu-central-1", PartBytes: 8 << 20}}},
		"all that Aiven's plug-in is told": {`
			remote.log.storage.system.enable=true
			remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager
			remote.log.storage.manager.class.path=/tiered-storage/core/*:/tiered-storage/s3/*
			remote.log.storage.manager.impl.prefix=my.
			remote.log.manager.copy.max.bytes.per.second=1000
			my.chunk.size=4194304
			my.encryption.enabled=False
			my.key.prefix=tiered/
			my.storage.backend.class=io.aiven.kafka.tieredstorage.storage.s3.S3Storage
			my.storage.s3.bucket.name=segments
			my.storage.s3.endpoint.url=http://minio:9000
			my.storage.s3.path.style.access.enabled=TRUE
			my.storage.s3.multipart.upload.part.size=5242880
			my.storage.aws.access.key.id=me
			my.storage.aws.secret.access.key=secret
			my.fetch.chunk.cache.size=1073741824`,
			Settings{Enabled: true, Limits: Limits{CopyRate: 1000, Fetches: 10}, Prefix: "tiered/", CacheBytes: 1 << 30,
				S3: &S3{Bucket: "segments", Endpoint: "http://minio:9000", PathStyle: &yes, PartBytes: 5 << 20, AccessKey: "me", SecretKey: "secret"}}},
		"a directory": {"remote.log.storage.system.enable=true\nrsm.config.storage.root=/share", Settings{Enabled: true, Limits: limits, Directory: "/share"}},
		"Kafka's own plug-in": {`
			remote.log.storage.system.enable=true
			remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage
			rsm.config.dir=/tmp/kafka-remote-storage`,
			Settings{Enabled: true, Limits: limits, Directory: "/tmp/kafka-remote-storage", MakeDirectory: true}},
	} {
		if got, err := parse(t, tc.text); err != nil || !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%s: %+v, %v\nwant %+v", name, got, err, tc.want)
		}
	}
}

func TestSettingsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"":                                    "rsm.config.storage.s3.bucket.name",
		"rsm.config.storage.s3.bucket.name=b": "rsm.config.storage.s3.region",
		"rsm.config.storage.s3.bucket.name=b\nrsm.config.storage.s3.region=r\nrsm.config.storage.aws.access.key.id=me":            "belong together",
		"rsm.config.storage.s3.bucket.name=b\nrsm.config.storage.s3.endpoint.url=minio:9000":                                      "http://localhost:9000",
		"rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.gcs.GcsStorage":                                    "S3Storage",
		"rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage":                      "rsm.config.storage.root",
		"remote.log.storage.manager.class.name=com.example.Manager":                                                               "io.aiven.kafka.tieredstorage.RemoteStorageManager",
		"remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage":                     "rsm.config.dir",
		"rsm.config.storage.root=/share\nrsm.config.key.prefix=../other":                                                          "key.prefix",
		"rsm.config.storage.root=/share\nrsm.config.encryption.enabled=true":                                                      "encryption",
		"rsm.config.storage.root=/share\nremote.log.manager.copy.max.bytes.per.second=0":                                          "copy.max.bytes",
		"rsm.config.storage.s3.bucket.name=b\nrsm.config.storage.s3.region=r\nrsm.config.storage.s3.multipart.upload.part.size=1": "part.size",
	} {
		if _, err := parse(t, "remote.log.storage.system.enable=true\n"+text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngives %v; want an error that names %s", text, err, want)
		}
	}
}

func TestReads(t *testing.T) {
	get := func(string) string { return "my." }
	for key, want := range map[string]bool{"my.storage.root": true, "my.chunk.size": false, "other.storage.root": false} {
		if Reads(get, key) != want {
			t.Errorf("%s is read: %v", key, !want)
		}
	}
}

func TestAProviderThatCannotActIsNamed(t *testing.T) {
	const key = defaultPrefix + providerKey
	for _, c := range []struct{ class, file, inert string }{
		{aws.ContainerClass, "", ""}, {aws.ContainerClass, "keys", key}, {"com.example.Vault", "", key},
	} {
		s, err := ParseSettings(func(name string) string {
			return map[string]string{enableKey: "true", defaultPrefix + bucketKey: "b", defaultPrefix + regionKey: "r",
				key: c.class, defaultPrefix + credentialsKey: c.file}[name]
		})
		if err != nil || strings.Join(s.Inert, ",") != c.inert || (s.S3.Provider == aws.Local) != (c.inert != "") {
			t.Errorf("%+v: %+v, %v", c, s, err)
		}
	}
}

func TestTheSizeOfADiskCacheIsNotTakenFromMemory(t *testing.T) {
	const classes = "io.aiven.kafka.tieredstorage.fetch.cache."
	for class, want := range map[string]int64{"": 1 << 34, classes + "MemoryChunkCache": 1 << 34, classes + "DiskChunkCache": 0} {
		s, err := ParseSettings(func(name string) string {
			return map[string]string{enableKey: "true", prefixKey: "my.", "my." + rootKey: "/share",
				"my." + cacheClassKey: class, "my." + cacheKey: "17179869184"}[name]
		})
		if err != nil || s.CacheBytes != want || (len(s.Inert) == 1) != (want == 0) {
			t.Errorf("%q: %+v, %v", class, s, err)
		}
	}
}
