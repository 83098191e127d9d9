package nodetest_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAllControllersMoveAtOnce(t *testing.T) {
	const servers, voters = "controller.quorum.bootstrap.servers", "controller.quorum.voters"
	for key, moved := range map[string][]string{
		servers: {servers, "127.0.0.2:9093,127.0.0.2:9103,127.0.0.2:9113"},
		voters:  {servers, "", voters, "0@127.0.0.2:9093,1@127.0.0.2:9103,2@127.0.0.2:9113"},
	} {
		t.Run(key, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFounders(t)
				broker := []string{"process.roles", "broker", "listeners", "PLAINTEXT://" + brokerAddress(3)}
				f.wait(f.start(0), f.start(1), f.start(2), f.start(3, broker...))
				f.create(0, "before")
				f.stopAll()

				f.host, f.more = "127.0.0.2", moved
				f.wait(f.start(0), f.start(1))
				time.Sleep(10 * time.Second)
				f.wait(f.start(2), f.start(3, broker...)) // these know only the old address of a leader that is running
				f.create(0, "after")
				time.Sleep(10 * time.Second)
				for id, s := range f.servers {
					for _, v := range partsOf(s).Quorum.Voters().Voters {
						if v.Endpoints[0].Host != f.host {
							t.Errorf("node %d has stored the voter %+v", id, v)
						}
					}
					if partsOf(s).Loader.Image().Topic("before") == nil {
						t.Errorf("node %d has lost a topic", id)
					}
				}
			})
		})
	}
}

func TestAVoterWithOneConnectionToItsLeaderIsNotInSync(t *testing.T) {
	t.Parallel()
	// withWrongAddresses returns the voters 0, 1 and 2, of which some are at an address where no node listens.
	withWrongAddresses := func(ids ...int) []string {
		voters := asVoters(0, 1, 2)
		for _, id := range ids {
			voters[3] = strings.Replace(voters[3], fmt.Sprintf("%d@127.0.0.1", id), fmt.Sprintf("%d@127.0.0.2", id), 1)
		}
		return voters
	}
	for want, files := range map[string]struct{ others, own []string }{
		"does not reach this controller":       {withWrongAddresses(2), withWrongAddresses()},
		"does not reach the active controller": {withWrongAddresses(), withWrongAddresses(0, 1)},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			f, all := newFormatted(t), asVoters(0, 1, 2)
			dedicated := []string{"process.roles", "controller", "listeners", "CONTROLLER://127.0.0.1:9113", "http.listeners", "http://127.0.0.1:0"}
			probe := func() (int, string) {
				answer, err := http.Get("http://" + f.servers[2].HTTPAddr().String() + "/insync")
				if err != nil {
					t.Fatal(err)
				}
				defer answer.Body.Close()
				text, _ := io.ReadAll(answer.Body)
				return answer.StatusCode, string(text)
			}
			f.wait(f.start(0, all...), f.start(1, all...), f.start(2, append(all, dedicated...)...))
			await(t, "a voter in sync", func() bool {
				status, _ := probe()
				return status == http.StatusOK
			})
			f.stopAll()
			f.wait(f.start(0, files.others...), f.start(1, files.others...), f.start(2, append(files.own, dedicated...)...))
			await(t, want, func() bool {
				status, text := probe()
				if status == http.StatusOK {
					t.Fatal("the voter counts as in sync")
				}
				return strings.Contains(text, want)
			})
		})
	}
}
