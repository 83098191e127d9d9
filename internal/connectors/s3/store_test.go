package s3

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// The store of S3_URL, such as http://NAME:PASSWORD@127.0.0.1:9000, gets each record in one file, through crashes, files in parts, and parts that the
// store has dropped.
func TestRealStore(t *testing.T) {
	address, err := url.Parse(os.Getenv("S3_URL"))
	testrun.Needs(t, "S3_URL", err == nil && address.User != nil)
	password, _ := address.User.Password()
	store, err := minio.NewCore(address.Host, &minio.Options{Creds: credentials.NewStaticV4(address.User.Username(), password, ""), Secure: address.Scheme == "https"})
	if err != nil {
		t.Fatal(err)
	}
	bucket := fmt.Sprintf("test-%d", os.Getpid())
	if err := store.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	k := connecttest.NewSink(t, Sink, map[string]string{
		"store.url": address.Scheme + "://" + address.Host, "aws.access.key.id": address.User.Username(), "aws.secret.access.key": password, "s3.bucket.name": bucket, "s3.region": "us-east-1",
		"flush.size": "10", "s3.part.size": "5242880", "format.class": "io.confluent.connect.s3.format.bytearray.ByteArrayFormat",
	})
	// moto answers 500 here, which says nothing.
	_, err = store.PutObjectPart(t.Context(), bucket, "none", "none", 1, strings.NewReader("x"), 1, minio.PutObjectPartOptions{})
	drops := minio.ToErrorResponse(err).Code == "NoSuchUpload"
	t.Logf("the store says what it has dropped: %v", drops)
	random := rand.New(rand.NewPCG(1, 2))
	want := ""
	for i := range 40 {
		value := fmt.Sprint(i)
		if i%10 < 2 {
			value += strings.Repeat("x", 3<<20) // the first two fill a part
		}
		want += value + "\n"
		k.Put(connecttest.Records("orders", value)...)
		switch fault := random.IntN(8); {
		case fault == 0:
			k.Commit()
			k.Crash()
		case fault == 1 && drops: // as the rules of a bucket do
			for upload := range store.ListIncompleteUploads(t.Context(), bucket, "", true) {
				if err := store.AbortMultipartUpload(t.Context(), bucket, upload.Key, upload.UploadID); err != nil {
					t.Error(err)
				}
			}
		}
	}
	for range 5 {
		k.Put()
	}
	if k.Commit(); k.Committed(connect.TopicPartition{Topic: "orders"}) != 40 {
		t.Errorf("committed %d of 40", k.Committed(connect.TopicPartition{Topic: "orders"}))
	}
	var got strings.Builder
	names := 0
	for object := range store.Client.ListObjects(t.Context(), bucket, minio.ListObjectsOptions{Recursive: true}) {
		if object.Err != nil {
			t.Fatal(object.Err)
		}
		names++
		body, _, _, err := store.GetObject(t.Context(), bucket, object.Key, minio.GetObjectOptions{})
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(&got, body)
		body.Close()
	}
	if names != 4 || got.String() != want {
		t.Errorf("%d files with %d bytes, want 4 with %d", names, got.Len(), len(want))
	}
}
