package backupstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/cache"
	"github.com/millrace-io/millrace/conformance/moto"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/network/s3client"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/services/backup/store/storetest"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

const day, prefix = 24 * time.Hour, "prod+eu/a=b/"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func weed(t *testing.T) string {
	if path, err := exec.LookPath("weed"); err == nil {
		return path
	}
	const pin = "seaweedfs=4.18"
	dir, err := cache.Dir("seaweedfs", []byte(pin), func(dir string) error {
		out, errOut, err := process.Run(10*time.Minute, "micromamba", "create", "-qy", "-p", filepath.Join(dir, "env"), "-c", "conda-forge", pin)
		if err != nil {
			return fmt.Errorf("install SeaweedFS: %w\n%s%s", err, out, errOut)
		}
		return nil
	})
	succeeds(t, err)
	return filepath.Join(dir, "env", "bin", "weed")
}

func startSeaweed(t *testing.T) string {
	dir, address := t.TempDir(), ""
	succeeds(t, os.WriteFile(filepath.Join(dir, "s3.json"), []byte(`{"identities": [{"name": "backup",
		"credentials": [{"accessKey": "id", "secretKey": "secret"}], "actions": ["Admin", "Read", "Write", "List"]}]}`), 0o600))
	cmd := exec.Command(weed(t), "-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=64", "-volume.max=100", "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0",
		"-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock")
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc",
		"s3.port.grpc", "s3.port"} {
		address = process.FreeAddr(t)
		cmd.Args = append(cmd.Args, "-"+flag+"="+strings.TrimPrefix(address, "127.0.0.1:"))
	}
	cmd.Dir = dir
	process.Start(t, "seaweedfs", cmd).AwaitPort(t, address, 2*time.Minute)
	return "http://" + address
}

// newBucket returns a store in a new bucket, and a client of the bucket's owner.
func newBucket(t *testing.T, endpoint, name string, locked bool) (store.Store, *s3client.Client) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	owner := must(s3client.New(s3client.Settings{Bucket: name, Endpoint: endpoint}))
	testrun.Await(t, time.Minute, "the bucket", func() bool {
		return owner.MakeBucket(t.Context(), name, minio.MakeBucketOptions{ObjectLocking: locked}) == nil
	})
	return must(store.Open("s3://" + name + "/" + prefix + "?endpoint=" + endpoint)), owner
}

// withOrders creates the topic orders, and returns a client and the options for one backup.
func withOrders(t *testing.T, address string, s store.Store) (*kgo.Client, backup.Options) {
	client := must(kgo.NewClient(kgo.SeedBrokers(address), kgo.ProducerBatchCompression(kgo.NoCompression())))
	t.Cleanup(client.Close)
	must(kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "orders"))
	return client, backup.Options{Client: []kgo.Opt{kgo.SeedBrokers(address)}, Store: s, Once: true}
}

// backUpAndDelete backs up a topic, deletes it, and backs up again. It returns a time at which the topic existed.
func backUpAndDelete(t *testing.T, s store.Store) (_ backup.Options, before time.Time) {
	client, o := withOrders(t, node.Start(t, nil).Addr, s)
	succeeds(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("precious")}).FirstErr())
	offsets := kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: -1}}}
	node.Await(t, "a group commits", func() error { return kadm.NewClient(client).CommitAllOffsets(t.Context(), "billing", offsets) })
	succeeds(t, backup.Run(t.Context(), o))
	before = time.Now()
	must(kadm.NewClient(client).DeleteTopic(t.Context(), "orders"))
	succeeds(t, backup.Run(t.Context(), o))
	return o, before
}

// bringsBack runs a command against an empty cluster, which must then have the record and the group's offset.
func bringsBack(t *testing.T, command string) {
	t.Helper()
	target := node.Start(t, nil)
	if out, errs, err := node.Run(t, "", strings.Fields(command+" -b "+target.Addr)...); err != nil {
		t.Fatalf("millrace %s: %v\n%s%s", command, err, out, errs)
	}
	admin := must(kadm.NewOptClient(kgo.SeedBrokers(target.Addr)))
	defer admin.Close()
	out, errs, err := node.Run(t, "", "consume", "orders", "-b", target.Addr)
	if at := must(admin.FetchOffsets(t.Context(), "billing"))["orders"][0].At; out != "precious\n" || at != 1 {
		t.Errorf("after millrace %s the group is at %d, and the topic has %q: %v %s", command, at, out, err, errs)
	}
}

func hasTheDeletedTopic(t *testing.T, s store.Store) *backup.Status {
	t.Helper()
	ctx := t.Context()
	status, verified := must(backup.ReadStatus(ctx, s)), must(backup.Verify(ctx, s, backup.VerifyOptions{ReadData: 1}))
	if status.Faults != nil || status.Warnings != nil || verified.Faults != nil || len(status.Deleted) != 1 {
		t.Fatalf("%+v\n%+v", status, verified)
	}
	b := must(format.Open(ctx, s))
	p := must(b.Point(ctx, status.Deleted[0].Point))
	x := must(b.Index(ctx, p, p.Topics, nil))
	piece, _ := x.Find(p.Topics[0].Partitions[0].Copy, 0)
	if got := string(must(x.Read(ctx, piece))[0]); !strings.Contains(got, "precious") {
		t.Fatalf("read %q", got)
	}
	return status
}

func TestSeaweedFS(t *testing.T) {
	endpoint := startSeaweed(t)
	s, _ := newBucket(t, endpoint, "plain", false)
	storetest.Contract(t, s)
	storetest.OneWinner(t, s)
	backUpAndDelete(t, s)
	hasTheDeletedTopic(t, s)
	bringsBack(t, "topic undelete orders --from "+s.String()+"?endpoint="+endpoint)

	newBucket(t, endpoint, "bad", false)
	t.Setenv("BACKUP_BUCKET", "s3://bad?endpoint="+endpoint)
	out, errs, err := process.Run(20*time.Minute, "go", "test", "-C", "../..", "-count=1", "-vet=off", "-v", "-run=OnARealOne",
		"-timeout=19m", "./internal/services/backup")
	if err != nil || !strings.Contains(out, "--- PASS") {
		t.Errorf("the seeded test with a bad store: %v\n%s%s", err, out, errs)
	}

	var keys []string // more than one page of a listing
	for i := range 1010 {
		keys = append(keys, fmt.Sprintf("many/%04d", i))
	}
	put := func(ctx context.Context, key string) (store.Ref, error) { return s.Put(ctx, key, nil) }
	succeeds(t, parallel.Ahead(t.Context(), keys, 8, put, func(_ string, _ store.Ref, err error) error { return err }))
	if n := len(must(s.List(t.Context(), "many/"))); n != len(keys) {
		t.Errorf("listed %d objects of %d", n, len(keys))
	}

	t.Setenv("AWS_SECRET_ACCESS_KEY", "mistyped")
	if _, err := must(store.Open("s3://plain?endpoint="+endpoint)).Put(t.Context(), "key", nil); !errors.Is(err, store.ErrDenied) {
		t.Errorf("a wrong signature: %v", err)
	}
}

// aged dates each object by the number of its point, in days.
type aged struct{ store.Store }

func dayOf(point int64) time.Time { return time.Unix(0, 0).Add(time.Duration(point) * day) }

func (a aged) List(ctx context.Context, prefix string) ([]store.Object, error) {
	all, err := a.Store.List(ctx, prefix)
	for i := range all {
		all[i].Modified = dayOf(format.NumberOf(all[i].Key))
	}
	return all, err
}

func TestMoto(t *testing.T) {
	endpoint, ctx := moto.Start(t), t.Context()
	t.Run("expiry deletes all versions", func(t *testing.T) {
		s, owner := newBucket(t, endpoint, "versions", false)
		succeeds(t, owner.EnableVersioning(ctx, "versions"))
		storetest.Contract(t, s)
		must(s.Put(ctx, format.IdentityKey, format.NewIdentity("c").Encode()))
		for n := int64(1); n <= 5; n++ {
			p := format.Point{Header: format.Header{Number: n, Time: dayOf(n), Needs: n, LastExact: n, LastLoose: n}}
			p.Settings = must(s.Put(ctx, format.SettingsKey(n, []byte("{}")), []byte("{}")))
			must(s.Put(ctx, format.PointKey(n), must(p.Encode())))
		}
		succeeds(t, s.Delete(ctx, store.Ref{Key: format.PointKey(1)})) // a delete marker
		expired := must(backup.Expire(ctx, aged{s}, backup.ExpireOptions{Keep: day}))
		if left := must(s.List(ctx, format.PointsFolder)); expired.Points != 3 || len(left) != 2 {
			t.Errorf("%+v; left %v", expired, left)
		}
	})
	t.Run("a locked backup survives the deletion and overwriting of every key", func(t *testing.T) {
		s, owner := newBucket(t, endpoint, "locked", true)
		succeeds(t, owner.SetObjectLockConfig(ctx, "locked", new(minio.Compliance), new(uint(22)), new(minio.Days)))
		options, before := backUpAndDelete(t, s)
		var keys []string
		for _, folder := range []string{format.IdentityKey, format.PointsFolder, format.PacksFolder, format.SettingsFolder} {
			for _, o := range must(s.List(ctx, folder)) {
				if err := s.Delete(ctx, o.Ref); !errors.Is(err, store.ErrDenied) {
					t.Fatalf("deleting %v: %v", o, err)
				}
				succeeds(t, s.Delete(ctx, store.Ref{Key: o.Key}))
				must(s.Put(ctx, o.Key, []byte("overwritten")))
				keys = append(keys, o.Key)
			}
		}
		from := " --from " + s.String() + "?endpoint=" + endpoint
		bringsBack(t, fmt.Sprint("backup restore --at ", before.UnixMilli(), from))
		for _, key := range keys {
			succeeds(t, s.Delete(ctx, store.Ref{Key: key}))
		}
		bringsBack(t, "topic undelete orders"+from)
		hasTheDeletedTopic(t, s)
		succeeds(t, backup.Run(ctx, options))
		if lock := hasTheDeletedTopic(t, s).Lock; lock != 22*day {
			t.Errorf("the lock lasts %v", lock)
		}
	})
}
