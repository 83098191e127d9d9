package findingtest_test

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/system/testhooks"
)

var (
	twoDirs     = settings{"log.dirs": "/data,/more"}
	scrubsOften = settings{"log.scrub.interval.ms": "5000", "log.scrub.bytes.per.second": "1000000"}
)

// The rows of a node's start, metadata, memory, TLS and log.
func init() {
	const noBroker = "the only broker does not serve yet"
	add(scenario{
		code: finding.NodeStartStalled, name: "recovery", stalls: "start", nodes: 3,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			s.cluster.KillNode(3)
			s.disk(3).Stall(testhooks.DiskReads, "/data/orders-0/*.log")
			started := s.cluster.LaunchNode(3)
			s.seeSaying("node/3", "it reads /data/orders-0")
			s.byHand("repair its disk", s.disk(3).Repair)
			s.must(started(s.Context()))
		},
	}, scenario{
		code: finding.NodeStartStalled, name: "restored controller", controllers: 1,
		properties: settings{"initial.broker.registration.timeout.ms": "600000"},
		notIn:      map[place]string{inDoctor: noBroker, inStatus: noBroker, inConsole: noBroker},
		play: func(s *scene) {
			undo := s.restoreController(2, func() { s.cluster.KillNode(1) })
			started := s.cluster.LaunchNode(1)
			s.see("node/1")
			s.seen = s.ownFinding(1, "does not continue this node's")
			s.byHand("Two histories", undo)
			s.must(started(s.Context()))
		},
	}, scenario{
		code: finding.NodeMetadataStalled, name: "restored controller", controllers: 1,
		play: func(s *scene) {
			undo := s.restoreController(2, func() {})
			s.seeSaying("node/1", "does not continue this node's")
			s.byHand("Two histories", undo)
		},
	}, scenario{
		code: finding.NodeMetadataStalled, name: "disk", stalls: "metadata", nodes: 2, controllers: 1, properties: settings{"metadata.log.dir": "/metadata"},
		play: func(s *scene) {
			s.disk(2).Stall(testhooks.DiskWrites, "/metadata/*/*.log")
			s.start("topic", "create", "orders")
			s.seeSaying("node/2", "it waits for its metadata log")
			s.byHand("repair the disk of its metadata log", s.disk(2).Repair)
		},
	}, scenario{
		code: finding.NodeMemoryUsedUp, properties: settings{"memory.budget.bytes": "16777216"},
		alerts: []string{"MillraceMemoryUsedUp"},
		play: func(s *scene) {
			s.shortenDelay()
			stop := s.background(func(ctx context.Context) error { return s.sendPartsOfRequests(ctx, 15) })
			s.seeSaying("node/1", "of its memory budget of 16")
			s.byHand("stop the clients", stop)
		},
	}, scenario{
		code: finding.NodeTLSUnusable,
		play: func(s *scene) {
			store := s.addTLSListener(365 * 24 * time.Hour)
			s.must(os.WriteFile(store, []byte("half a file"), 0o600))
			s.seeSaying("node/1", "the listener SSL")
			s.byHand("correct the files", func() { s.issueCertificate(store, 365*24*time.Hour) })
		},
	}, scenario{
		code: finding.AccessCertificateExpires, name: "a listener that the client does not use",
		play: func(s *scene) {
			store := s.addTLSListener(10 * time.Minute)
			s.seeSaying("node/1", "the certificate of the listener SSL of node 1 is valid until")
			s.byHand("put a new certificate", func() { s.issueCertificate(store, 365*24*time.Hour) })
		},
	}, scenario{
		code: finding.AccessCertificateExpires, name: "a service", waits: time.Minute,
		play: func(s *scene) {
			store := filepath.Join(s.TempDir(), "client.pem")
			s.issueCertificate(store, 10*time.Minute)
			s.start("connect", "worker", s.workerFile("producer.ssl.keystore.type=PEM", "producer.ssl.keystore.location="+store))
			if text := s.seeNote("service/").Text; !strings.Contains(text, "the certificate of connect/workers (producer.ssl*) is valid until") {
				s.Error(text)
			}
			s.byHand("put a new certificate", func() { s.issueCertificate(store, 365*24*time.Hour) })
		},
	}, scenario{
		code: finding.NodeErrorLogged, properties: twoDirs,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			to := s.otherDir("orders")
			s.disk(1).Fail(testhooks.DiskWrites, to+"/orders-0*")
			s.moveReplica("orders", to)
			s.seeSaying("node/1/error/a-replica-could-not-be-moved", "; partition orders-0")
			s.byHand("read that line in the log", s.disk(1).Repair)
		},
	})
}

// The rows of disks.
func init() {
	add(scenario{
		code: finding.DiskFailed, name: "while it runs", properties: twoDirs,
		alerts: []string{"MillraceDiskFailed"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 2)
			s.disk(1).Fail(testhooks.DiskSyncs, "/more/*")
			s.produceAside("orders", 2)
			s.seeSaying("node/1/dir/%2Fmore", "input/output error")
			s.byHand("restart node 1", func() { s.repairAndRestart(1) })
		},
	}, scenario{
		code: finding.DiskFailed, name: "at the start", properties: twoDirs,
		alerts: []string{"MillraceDiskFailed"},
		play: func(s *scene) {
			s.cluster.StopNode(1)
			s.disk(1).Fail(testhooks.DiskReads, "/more/meta.properties")
			s.cluster.StartNode(1)
			s.seeSaying("node/1/dir/%2Fmore", "input/output error")
			s.byHand("restart node 1", func() { s.repairAndRestart(1) })
		},
	}, scenario{
		code: finding.DiskFull, properties: settings{"metadata.log.dir": "/metadata"},
		alerts: []string{"MillraceDiskFull"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 1)
			s.disk(1).Fill()
			s.produceAside("orders", 10_000)
			s.seeSaying("node/1/dir/%2Fdata", "writes are refused")
			s.follow("topic delete", "TOPIC", "orders")
			s.byHand("enlarge the disk", s.disk(1).Repair)
		},
	}, scenario{
		code: finding.DiskNearlyFull, name: "log directory",
		alerts: []string{"MillraceDiskNearlyFull"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1, "file.delete.delay.ms", "0")
			s.produce("orders", 10_000)
			s.disk(1).LeaveFree(0.099_999) // the topic makes the difference
			s.see("node/1/dir/%2Fdata")
			s.follow("topic delete", "TOPIC", "orders")
		},
	}, scenario{
		code: finding.DiskNearlyFull, name: "controller", controllers: 1,
		play: func(s *scene) {
			s.disk(2).LeaveFree(0.05)
			s.seeSaying("node/2/dir/", "has 5.0 GiB of 100.0 GiB free")
			s.byHand("enlarge the disk", s.disk(2).Repair)
		},
	}, scenario{
		code: finding.DiskStalled, stalls: "disk", properties: settings{"metadata.log.dir": "/metadata"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.disk(1).Stall(testhooks.DiskSyncs, "/data/*")
			s.produceAside("orders", 1)
			s.seeSaying("node/1/dir/%2Fdata", "a sync hangs")
			s.byHand("repair the disk", s.disk(1).Repair)
		},
	}, scenario{
		code:   finding.DiskSlow,
		alerts: []string{"MillraceDiskSlow"},
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("orders", 1)
			stop := s.background(func(ctx context.Context) error {
				for ctx.Err() == nil {
					s.disk(1).Stall(testhooks.DiskSyncs, "/data/*")
					s.writer.Produce(ctx, &kgo.Record{Topic: "orders"}, nil)
					time.Sleep(time.Second)
					s.disk(1).Repair()
					time.Sleep(4 * time.Second)
				}
				return nil
			})
			s.seeSaying("node/1/dir/%2Fdata", "took longer than 500ms")
			s.byHand("use a faster one", stop)
			for range 1500 { // the slow ones become fewer than one in a hundred
				s.produce("orders", 1)
			}
		},
	}, scenario{
		code: finding.DiskSaturated,
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("orders", 1)
			stop := s.background(func(ctx context.Context) error {
				for ctx.Err() == nil {
					s.disk(1).Stall(testhooks.DiskSyncs, "/data/*")
					s.writer.Produce(ctx, &kgo.Record{Topic: "orders"}, nil)
					time.Sleep(400 * time.Millisecond)
					s.disk(1).Repair()
					time.Sleep(time.Millisecond)
				}
				return nil
			})
			s.seeSaying("node/1/dir/%2Fdata", "is the bottleneck")
			s.byHand("raise the provisioned throughput", stop)
		},
	}, scenario{
		code: finding.DiskDamageFound, nodes: 3, properties: scrubsOften,
		alerts: []string{"MillraceRecordsDamaged"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			follower := s.leader("orders", 0)%3 + 1
			s.cluster.StopNode(follower)
			s.must(s.disk(follower).Damage("/data/orders-0/"+segmentZero, 100))
			s.cluster.StartNode(follower)
			s.see(finding.NodeSubject(int32(follower)) + "/dir/%2Fdata")
			s.byHand("check the disk", func() {})
		},
	}, scenario{
		code: finding.DiskWorkStalled, name: "new logs", stalls: "disk work",
		play: func(s *scene) {
			s.shortenDelay()
			s.disk(1).Stall(testhooks.DiskWrites, "/data/orders-0")
			s.start("topic", "create", "orders")
			s.seeSaying("node/1/dir/%2Fdata/work/logs", "the creation and deletion of logs")
			s.byHand("repair the disk", s.disk(1).Repair)
		},
	}, scenario{
		code: finding.DiskWorkStalled, name: "retention", stalls: "disk work",
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("orders", 1, "retention.ms", "1000")
			s.produce("orders", 10)
			s.disk(1).Stall(testhooks.DiskWrites, "/data/orders-0/*.log")
			s.see("node/1/dir/%2Fdata/work/retention")
			s.byHand("repair the disk", s.disk(1).Repair)
		},
		waits: 30 * time.Second, // until the first pass
	}, scenario{
		code: finding.DiskWorkStalled, name: "the scrubber", stalls: "scrubber", properties: scrubsOften, waits: 10 * time.Second,
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			s.disk(1).Stall(testhooks.DiskReads, "/data/orders-0/*.log")
			s.seeSaying("node/1/dir/%2Fdata/work/scrub", "the scrubber is stalled")
			s.byHand("repair the disk", s.disk(1).Repair)
		},
	})
}

const segmentZero = "00000000000000000000.log"

// seeSaying is see for a finding whose sentence must have some words.
func (s *scene) seeSaying(subject, words string) finding.Finding {
	s.Helper()
	return s.seeThat(subject, "with the words "+words, func(f finding.Finding) bool {
		return f.Severity >= s.row.code.Kind().Severity && (f.Text == "" || strings.Contains(f.Text, words)) // the gauge has no sentences
	})
}

// ownFinding returns the row's finding from the HTTP port of a node. Its sentence must have some words.
func (s *scene) ownFinding(node int, words string) finding.Finding {
	s.Helper()
	page, err := s.pageOf(node, "/findings")
	s.must(err)
	list, err := findingsIn(page)
	s.must(err)
	for _, f := range list {
		if f.Code == s.row.code && strings.Contains(f.Text, words) {
			return f
		}
	}
	s.Fatalf("node %d does not say %q:\n%s", node, words, lines(list))
	return finding.Finding{}
}

// shortenDelay saves a bubble the minutes of a long delay.
func (s *scene) shortenDelay() { s.hasten(s.row.code.Kind().Delay, 20*time.Second) }

// produceAside writes records, and does not wait for them.
func (s *scene) produceAside(topic string, n int) {
	for range n {
		s.writer.Produce(s.Context(), &kgo.Record{Topic: topic, Value: []byte(rand.Text())}, nil)
	}
}

func (s *scene) repairAndRestart(node int) {
	s.disk(node).Repair()
	s.cluster.KillNode(node)
	s.cluster.StartNode(node)
}

// keepFiles copies the files below a directory, and returns a function that puts them back in place of the present ones.
func (s *scene) keepFiles(disk func() testhooks.Disk, dir string) (restore func()) {
	files := map[string][]byte{}
	for _, name := range disk().List(dir) {
		data, err := disk().ReadFile(name)
		s.must(err)
		files[name] = data
	}
	return func() {
		s.must(disk().Remove(dir))
		for name, data := range files {
			s.must(disk().WriteFile(name, data))
		}
	}
}

// restoreController starts the only controller on an earlier copy of its disk, and calls stopped before that. undo gives it the later
// disk back.
func (s *scene) restoreController(id int, stopped func()) (undo func()) {
	disk := func() testhooks.Disk { return s.disk(id) }
	s.cluster.StopNode(id)
	earlier := s.keepFiles(disk, "/data")
	s.cluster.StartNode(id)
	s.cluster.CreateTopic("orders", 1)
	stopped()
	s.cluster.StopNode(id)
	later := s.keepFiles(disk, "/data")
	earlier()
	s.cluster.StartNode(id)
	return func() {
		s.cluster.StopNode(id)
		later()
		s.cluster.StartNode(id)
	}
}

// sendPartsOfRequests keeps a number of connections on which all but the last byte of a request of 1 MiB has arrived.
func (s *scene) sendPartsOfRequests(ctx context.Context, connections int) error {
	const size = 1 << 20
	part := make([]byte, 4+size-1)
	binary.BigEndian.PutUint32(part, size)
	binary.BigEndian.PutUint16(part[6:], 7) // Produce, whose key is 0, in version 7
	for range connections {
		conn, err := s.dialTCP(ctx, s.cluster.Addrs()[0])
		if err != nil {
			return err
		}
		defer conn.Close()
		go conn.Write(part)
	}
	return retry.Sleep(ctx, time.Hour)
}

// addTLSListener restarts node 1 with a second listener, and returns the file of its key and certificate.
func (s *scene) addTLSListener(life time.Duration) (store string) {
	store = filepath.Join(s.TempDir(), "node.pem")
	s.issueCertificate(store, life)
	s.cluster.StopNode(1)
	s.cluster.SetProperty(1, "listeners", "PLAINTEXT://"+s.cluster.Addrs()[0]+",SSL://"+s.reserve(1)[0])
	s.cluster.SetProperty(1, "ssl.keystore.type", "PEM")
	s.cluster.SetProperty(1, "ssl.keystore.location", store)
	s.cluster.StartNode(1)
	return store
}

func (s *scene) issueCertificate(store string, life time.Duration) {
	text, err := keystore.Issue(&x509.Certificate{DNSNames: []string{"localhost"}}, nil, life)
	s.must(err)
	s.must(os.WriteFile(store, []byte(text), 0o600))
}

// otherDir returns the one of twoDirs that lacks partition 0 of a topic on node 1.
func (s *scene) otherDir(topic string) string {
	if len(s.disk(1).List("/data/"+topic+"-0")) > 0 {
		return "/more"
	}
	return "/data"
}

// moveReplica begins to move partition 0 of a topic to another log directory of node 1.
func (s *scene) moveReplica(topic, dir string) {
	var move kadm.AlterReplicaLogDirsReq
	move.Add(dir, kadm.TopicsSet{topic: {0: {}}})
	_, err := s.admin.AlterBrokerReplicaLogDirs(s.Context(), 1, move)
	s.must(err)
}
