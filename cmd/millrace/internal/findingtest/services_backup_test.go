package findingtest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

// withACLs lets the anonymous user of a row do all that no entry forbids.
var withACLs = settings{
	"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	"allow.everyone.if.no.acl.found": "true",
}

// says fails unless the sentence of the finding that was seen has some words.
func (s *scene) says(words string) {
	s.Helper()
	if !strings.Contains(s.seen.Text, words) {
		s.Errorf("the finding does not say %q: %s", words, s.seen.Text)
	}
}

// deleteRecords deletes the records of partition 0 before an offset.
func (s *scene) deleteRecords(admin *kadm.Client, topic string, before int64) {
	s.Helper()
	deleted, err := admin.DeleteRecords(s.Context(), kadm.OffsetsList{{Topic: topic, At: before}}.Offsets())
	s.must(err)
	s.must(deleted.Error())
}

// runBackup starts a backup, and returns when it has written a point and rests.
func (s *scene) runBackup(dir string, flags ...string) (stop func()) {
	s.Helper()
	points := func() int {
		found, _ := os.ReadDir(filepath.Join(dir, "points"))
		return len(found)
	}
	before := points()
	stop = s.start(append([]string{"backup", "run", dir}, flags...)...)
	s.await("a point", func() bool { return points() > before })
	time.Sleep(2 * time.Second) // its report enrols it
	synctest.Wait()
	return stop
}

// backupOfOrders fills a topic, and returns an empty location.
func (s *scene) backupOfOrders() string {
	s.cluster.CreateTopic("orders", 1)
	s.produce("orders", 10)
	return s.TempDir()
}

func init() {
	add(
		scenario{code: finding.BackupStalled, name: "store fails", stalls: "backup", waits: 20 * time.Second,
			alerts: []string{"MillraceBackupOld"}, play: func(s *scene) {
				dir := s.backupOfOrders()
				s.runBackup(dir)
				points := filepath.Join(dir, "points")
				s.must(os.Rename(points, points+".away"))
				s.must(os.WriteFile(points, nil, 0o600))
				s.see(finding.Subject("backup", dir))
				s.says("not a directory")
				s.byHand("bring back the store", func() {
					synctest.Wait()
					s.must(os.Remove(points))
					s.must(os.Rename(points+".away", points))
				})
				s.follow("backup status")
			}},
		// The backup keeps running, and writes partial points.
		scenario{code: finding.BackupStalled, name: "no leader", nodes: 3, waits: time.Minute,
			alerts: []string{"MillraceBackupOld"}, play: func(s *scene) {
				s.millrace("topic", "create", "single", "--assignment", "3")
				s.runBackup(s.TempDir())
				s.cluster.KillNode(3)
				s.see("backup/")
				s.byHand("the leaders", func() { s.cluster.StartNode(3) })
			}},
		// The damaged partition cannot be copied anew while its only replica is down.
		scenario{code: finding.BackupUnrestorable, nodes: 3, waits: time.Minute, play: func(s *scene) {
			dir := s.TempDir()
			s.millrace("topic", "create", "single", "--assignment", "3")
			s.produce("single", 10)
			s.runBackup(dir)()
			s.cluster.KillNode(3)
			s.must(os.RemoveAll(filepath.Join(dir, "packs")))
			s.await("the loss of the leader", func() bool {
				topics, err := s.admin.ListTopics(s.Context(), "single")
				return err == nil && topics["single"].Partitions[0].Leader < 0
			})
			s.runBackup(dir)
			s.see(finding.Subject("backup", dir))
			s.says("lacks objects")
			s.byHand("the leaders", func() { s.cluster.StartNode(3) })
			s.await("a whole point", func() bool {
				_, err := s.tryMillrace(s.printed("backup status")...)
				return err == nil
			})
		}},
		scenario{code: finding.BackupDamaged, waits: 30 * time.Second, play: func(s *scene) {
			dir := s.backupOfOrders()
			s.runBackup(dir)
			s.must(os.RemoveAll(filepath.Join(dir, "settings")))
			s.see(finding.Subject("backup", dir))
			s.says("the settings are written again")
			s.follow("backup verify")
		}},
		scenario{code: finding.BackupMissedRecords,
			alerts: []string{"MillraceBackupMissedRecords"}, play: func(s *scene) {
				dir := s.backupOfOrders()
				s.runBackup(dir)()
				s.produce("orders", 10)
				s.deleteRecords(s.admin, "orders", 17)
				s.runBackup(dir)
				s.see(finding.Subject("backup", dir))
				s.says("7 records")
				s.byHand("raise the retention", func() { s.millrace("config", "set", "topic", "orders", "retention.ms=-1") })
			}},
		scenario{code: finding.BackupNotExact, properties: withACLs, waits: 3 * time.Minute,
			alerts: []string{"MillraceBackupNotExact"}, play: func(s *scene) {
				dir := s.backupOfOrders()
				_, _, err := s.cluster.Client(kgo.TransactionalID("billing")).ProducerID(s.Context()) // the cluster has transactions
				s.must(err)
				s.runBackup(dir, "--every", "2m")
				s.millrace("acl", "deny", "*", "describe", "txn:*")
				time.Sleep(finding.BackupNotExact.Kind().Delay) // it is cheaper than to ask all the time
				s.see(finding.Subject("backup", dir))
				s.says("lacks a permission")
				s.byHand("Fix the reported cause", func() { s.millrace("acl", "remove", "*", "describe", "txn:*") })
				s.follow("backup status")
			}},
		scenario{code: finding.BackupIncomplete, waits: time.Minute,
			alerts: []string{"MillraceBackupWarns"}, play: func(s *scene) {
				dir := s.backupOfOrders()
				s.runBackup(dir, "--topics", "orders,payments", "--every", "1m")
				s.see(finding.Subject("backup", dir))
				s.says("payments")
				s.byHand("Fix the reported cause", func() { s.cluster.CreateTopic("payments", 1) })
				s.follow("backup status")
			}},
		scenario{code: finding.ServiceSilent, name: "a backup ends with an error", waits: time.Minute, play: func(s *scene) {
			dir := s.backupOfOrders()
			s.runBackup(dir)
			away := filepath.Join(s.TempDir(), "away")
			s.must(os.Rename(dir, away)) // the backup ends when its location is empty
			s.see(finding.Subject("service", "backup/"+dir))
			s.byHand("start the service", func() {
				s.must(os.RemoveAll(dir))
				s.must(os.Rename(away, dir))
				s.runBackup(dir)
			})
		}},
	)
}
