package console

import (
	"context"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// pictured are the pages by the names of their pictures.
var pictured = map[string]string{
	"overview": "/", "topics": "/topics", "records": "/topics/orders", "found": "/topics/orders?where=orderId+%3D+4711", "hits": "/topics/orders?text=4711",
	"record": "/topics/orders/records/0/7", "consumers": "/topics/orders/consumers", "partitions": "/topics/orders/partitions", "settings": "/topics/orders/settings",
	"groups": "/groups", "group": "/groups/billing", "slow": "/groups/analytics", "sql": "/sql", "result": "/sql?q=select+*+from+orders+limit+12",
	"schemas": "/schemas", "schema": "/schemas/prices-value", "connectors": "/connectors", "sink": "/connectors/connect/archive", "failed": "/connectors/connect/broken",
	"flows": "/flows", "flow": "/flows/eu-%3Eus", "access": "/access", "users": "/access/users", "quotas": "/access/quotas",
	"brokers": "/brokers", "broker": "/brokers/1", "reassignments": "/reassignments", "clients": "/clients",
	"statistics": "/topics/orders/statistics",
}

// TestPictures saves a picture of each page into the directory PICTURES: light, dark and on a phone. Other tests save
// the forms that they fill in.
func TestPictures(t *testing.T) {
	testrun.NeedsVariable(t, "PICTURES")
	p := open(t, scene(t))
	p.patience = 5 * time.Minute
	p.visit("/groups")
	p.see("falling behind") // by then the graphs have some length
	for name, page := range pictured {
		p.visit(page)
		p.pictures(name)
	}
}

// TestReadmePicture saves the pictures of the README and of docs/use/console.md below the directory PICTURES. In the root of the repository:
//
//	PICTURES=$PWD/docs go test -C conformance ./console -run TestReadmePicture
func TestReadmePicture(t *testing.T) {
	dir := testrun.NeedsVariable(t, "PICTURES")
	if err := os.MkdirAll(filepath.Join(dir, "use"), 0o755); err != nil {
		t.Fatal(err)
	}
	p := open(t, scene(t))
	p.patience = 5 * time.Minute
	p.visit("/groups")
	p.see("falling behind")
	time.Sleep(2 * time.Minute) // the graphs get a point every 10 s
	for _, picture := range []struct {
		file, page, shows string
		height            int64
	}{
		{"console.png", "group", "Stuck.", 640},
		{"use/console-overview.png", "overview", "Open the connector", 600},
		{"use/console-search.png", "found", `"orderId": 4711`, 680},
		{"use/console-groups.png", "groups", "falling behind", 540},
		{"use/console-statistics.png", "statistics", "Skew", 680},
	} {
		p.visit(pictured[picture.page])
		p.see(picture.shows)
		p.picture(filepath.Join(dir, picture.file), look{"light", 1200, picture.height, picture.height})
	}
}

// look is a colour scheme and a window, which grows with the page from minHeight to maxHeight.
type look struct {
	scheme                      string
	width, minHeight, maxHeight int64
}

// pictures saves the page in each look if PICTURES names a directory. The test goes on in the last one.
func (p *tab) pictures(page string) {
	dir := os.Getenv("PICTURES")
	if dir == "" {
		return
	}
	p.picture(filepath.Join(dir, page+"-phone.png"), look{"light", 390, 800, 1500})
	p.picture(filepath.Join(dir, page+"-dark.png"), look{"dark", 1280, 700, 1500})
	p.picture(filepath.Join(dir, page+"-light.png"), look{"light", 1280, 700, 1500})
}

// picture waits until the page has loaded, and saves it as a PNG file.
func (p *tab) picture(file string, l look) {
	until[bool](p, "load the page for "+file,
		"document.querySelector('#main h1') && !document.querySelector('.loading') && !text().includes('Searching')")
	scheme := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: l.scheme}}
	_, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: scheme})
	if err == nil {
		err = chromedp.Do(p.ctx, chromedp.EmulateViewport(l.width, l.minHeight))
	}
	if err == nil { // as high as the page, so that the side is as well
		height := until[int64](p, "the height", "document.documentElement.scrollHeight")
		err = chromedp.Do(p.ctx, chromedp.EmulateViewport(l.width, min(l.maxHeight, height)))
	}
	var picture []byte
	if err == nil {
		picture, err = chromedp.Run(p.ctx, chromedp.CaptureScreenshot())
	}
	if err == nil {
		err = os.WriteFile(file, picture, 0o644)
	}
	if err != nil {
		p.Fatal(err)
	}
}

// scene starts a cluster with traffic, groups in each condition, connectors and a mirror. It returns the address of its console.
func scene(t *testing.T) string {
	status, registry, connect := process.FreeAddr(t), process.FreeAddr(t), process.FreeAddr(t)
	kafka, _, _ := up(t, "--http", status, "--registry", registry, "--connect", connect)
	c := client(t, kafka)
	writeOrders(t, c, 200_000)
	create(t, c, "prices", 3, map[string]*string{"cleanup.policy": new("compact")})
	create(t, c, "logistics."+strings.Repeat("warehouse-inventory-snapshots.", 7)+"v2", 1, nil)
	write(t, c, &kgo.Record{Topic: "payments", Value: []byte("one")}, &kgo.Record{Topic: "payments", Value: []byte("two")})
	admin := kadm.NewClient(c)
	ends, err := admin.ListEndOffsets(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	for group, at := range map[string]kadm.Offsets{"billing": ends.Offsets(), "old-report": {"orders": {0: {At: 30_000, LeaderEpoch: -1}}}} {
		if err := admin.CommitAllOffsets(t.Context(), group, at); err != nil {
			t.Fatal(err)
		}
	}
	hang(t, kafka, "billing", "orders")
	traffic(t, kafka)

	mirror := save(t, "mm2.properties", fmt.Sprintf("clusters=eu,us,ap\neu.bootstrap.servers=%s\nus.bootstrap.servers=%s\nap.bootstrap.servers=%s\ntopics=payments\n"+
		"eu->us.enabled=true\nus->eu.enabled=true\neu->ap.enabled=true\n%s", kafka, node.Start(t, nil).Addr, node.Start(t, nil).Addr, singleReplicas()))
	process.Start(t, "millrace mirror", exec.Command(node.Binary(t), "mirror", "run", mirror, "--clusters", "eu,us"))
	web := beside(t, fmt.Sprintf("cluster.name=Production\nkafka.bootstrap.servers=%s\nnode.url=http://%s\nschema.registry.url=http://%s\nconnect.url=http://%s\nmirror.file=%s\n",
		kafka, status, registry, connect, mirror))
	send(t, "POST", web+"/api/subjects/prices-value/versions", `{"schema": `+quote(priceSchema)+`}`)
	send(t, "PUT", web+"/api/connect/connect/connectors/archive/config", fileSink(filepath.Join(t.TempDir(), "payments"), "payments"))
	send(t, "PUT", web+"/api/connect/connect/connectors/broken/config", jsonSink(t, "payments"))
	return web
}

func singleReplicas() (properties string) {
	for _, of := range []string{"", "offset-syncs.topic.", "checkpoints.topic.", "heartbeats.topic.", "config.storage.", "offset.storage.", "status.storage."} {
		properties += of + "replication.factor=1\n"
	}
	return properties
}

// traffic writes orders in waves until the test ends. One group keeps up with them, and one does not.
func traffic(t *testing.T, kafka string) {
	var running sync.WaitGroup
	each := func(do func(ctx context.Context, second int)) {
		running.Go(func() {
			ticks := time.Tick(time.Second)
			for second := 0; t.Context().Err() == nil; second++ {
				do(t.Context(), second)
				<-ticks
			}
		})
	}
	writer, id := client(t, kafka), 200_000
	each(func(ctx context.Context, second int) {
		for range 120 + int(40*math.Sin(float64(second)/25)+25*math.Sin(float64(second)/7)) {
			writer.Produce(ctx, order(id), nil)
			id++
		}
	})
	for group, speed := range map[string]int{"shipping": 10_000, "analytics": 40} {
		reader := client(t, kafka, kgo.ConsumerGroup(group), kgo.ClientID(group+"-1"), kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		each(func(ctx context.Context, _ int) { reader.PollRecords(ctx, speed) })
	}
	t.Cleanup(running.Wait)
}
