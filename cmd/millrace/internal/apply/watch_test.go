package apply

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
)

// The kubelet writes a new directory and renames a link to it over ..data. The names that a pod sees are links into ..data.
func TestWatchFollowsAConfigMap(t *testing.T) {
	dir, versions := t.TempDir(), 0
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	publish := func(partitions string) {
		versions++
		data := fmt.Sprintf("..2026_%d", versions)
		file := filepath.Join(dir, data, "t.yaml")
		check(os.Mkdir(filepath.Dir(file), 0o700))
		check(os.WriteFile(file, []byte("{apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic, metadata: {name: t}, spec: {partitions: "+partitions+"}}"), 0o600))
		check(os.Chtimes(file, time.Unix(1, 0), time.Unix(1, 0))) // neither size nor time tells the versions apart
		check(os.Symlink(data, filepath.Join(dir, "..data_tmp")))
		check(os.Rename(filepath.Join(dir, "..data_tmp"), filepath.Join(dir, "..data")))
	}
	publish("1")
	check(os.Symlink("..data/t.yaml", filepath.Join(dir, "t.yaml")))
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		last, rounds, fails := time.Now(), make(chan string), 2
		go Watch(ctx, manifest.Source{Paths: []string{dir}}, time.Minute, func(set *manifest.Set, err error, fresh bool) bool {
			pause := time.Since(last)
			last = time.Now()
			if err != nil {
				rounds <- fmt.Sprint(pause, " error")
				return false
			}
			rounds <- fmt.Sprint(pause, set.Topics[0].Partitions, fresh)
			fails--
			return fails < 0
		})
		var got []string
		for _, next := range []string{"", "", "", "2", "x", "3", ""} {
			got = append(got, <-rounds)
			if synctest.Wait(); next != "" {
				publish(next)
			}
		}
		// A back-off is up to a fifth shorter at random.
		const want = "^0s 1 true, [45]s 1 false, (8|9|10)s 1 false, 1m0s 1 false, 2s 2 true, 2s error, 2s 3 true$"
		if !regexp.MustCompile(want).MatchString(strings.Join(got, ", ")) {
			t.Errorf("got  %s\nwant %s", strings.Join(got, ", "), want)
		}
	})
}
