package production

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

func upgrade(r *rehearsal) { r.install(r.currentBinary()) }

func rollBack(r *rehearsal) { r.install(r.first) }

func (r *rehearsal) install(binary string) {
	r.binary = binary
	roll(r)
	r.restartServices()
}

func roll(r *rehearsal) { r.roll(r.checkHarm, clientArgs("")...) }

// restartServices restarts the first instance of each service, and then the second.
func (r *rehearsal) restartServices() {
	r.checkHarm()
	defer r.limitServiceOutage()()
	for instance := range 2 {
		for i := instance; i < len(r.services); i += 2 {
			r.services[i].stop()
			r.services[i].start()
		}
		for i := instance; i < len(r.services); i += 2 {
			r.services[i].await(r.services[i].probe)
		}
	}
}

func (r *rehearsal) addBroker() *member {
	m := r.newMember(100 + r.day)
	m.override("process.roles=broker", "listeners=CLIENTS://"+m.clients+",NODES://"+m.peers)
	m.args = append(m.args, "--cluster-id="+r.clusterID)
	m.start()
	m.await(m.probe)
	return m
}

func (r *rehearsal) unregister(m *member) {
	r.run("admin", fmt.Sprint("kafka-cluster unregister --id ", m.id), "--bootstrap-server", r.nodes[0].clients)
}

// scale adds a broker, gives it replicas, and decommissions it.
func scale(r *rehearsal) {
	m := r.addBroker()
	sameRack := r.nodes[(m.id-1)%3]
	r.run("admin", fmt.Sprint("cluster drain ", sameRack.id))
	r.checkRecords()
	r.run("admin", fmt.Sprint("cluster drain --cancel ", sameRack.id))
	r.run("admin", fmt.Sprint("cluster drain ", m.id))
	r.checkHarm()
	m.stop()
	r.unregister(m)
}

func resetGroup(r *rehearsal) {
	offsets := r.topics[ordersTopic].offsets
	old := r.topics[ordersTopic].countBefore(r.clock.now().Add(-oneDay))
	r.billed = old + r.random.IntN(len(offsets)-old)
	r.run(shopUser, "group reset --execute", billingGroup, "--to", fmt.Sprint(offsets[r.billed]))
}

func createAndDelete(r *rehearsal) {
	manifest := string(must(os.ReadFile("testdata/trial.yaml")))
	apply := func(text string, exists bool) {
		replaceFile(r.t, r.path("trial.yaml"), text)
		r.run("admin", "apply -f trial.yaml")
		for _, list := range []string{
			"topic list", "user list", "acl list", "quota list", "schema list", "connect list", "config describe cluster",
		} {
			r.await(list+" shows the change", func() error {
				if out := r.run("admin", list); strings.Contains(out, "trial") != exists {
					return errors.New(out)
				}
				return nil
			})
		}
	}
	apply(manifest, true)
	apply(strings.ReplaceAll(manifest, "spec:\n", "spec:\n  state: absent\n"), false)
}

var stateTopics = []string{"__consumer_offsets", "__transaction_state", "_schemas", "connect-configs", "connect-offsets", "connect-status"}

// compact has the coordinators, the services and the join load their state from compacted topics.
func compact(r *rehearsal) {
	topics := slices.Clone(stateTopics)
	for _, word := range strings.Fields(r.run(shopUser, "topic list")) {
		if strings.HasSuffix(word, "-changelog") || strings.HasPrefix(word, "shop.db.") {
			topics = append(topics, word)
		}
	}
	r.run("admin", "topic compact", topics...)
	roll(r)
	r.restartServices()
	r.pipeline.stopJoin()
	r.pipeline.stateDir = r.t.TempDir()
	r.pipeline.startJoin()
}

func rotatePassword(r *rehearsal) {
	old, next := r.payUser, fmt.Sprint("pay-", r.day+1)
	file := r.path("resources/pay.yaml")
	team := string(must(os.ReadFile(file)))
	oldUser := team[strings.LastIndex(team, "---\n"):]
	team = strings.ReplaceAll(team, old, next)

	replaceFile(r.t, file, strings.Replace(team, "["+next+"]", "["+old+", "+next+"]", 1)+oldUser)
	r.run("admin", "apply -f resources")
	r.addUsers(next)
	r.run(old, "topic describe", cardsTopic)
	r.run(next, "topic describe", cardsTopic)

	replaceFile(r.t, file, team+oldUser+"  state: absent\n")
	r.run("admin", "apply -f resources")
	replaceFile(r.t, file, team)
	r.payUser, r.revoked = next, append(r.revoked, old)
}

// rotateCertificates returns when all nodes and services present the new certificates, without a restart.
func rotateCertificates(r *rehearsal) {
	serials := r.secrets.issue()
	var addresses []string
	for _, m := range r.nodes {
		addresses = append(addresses, m.clients, m.peers, m.controller, m.address)
	}
	for _, d := range r.services {
		if d.address != "" {
			addresses = append(addresses, d.address)
		}
	}
	for _, address := range addresses {
		r.await(address+" has the new certificate", func() error {
			conn, err := tls.Dial("tcp", address, r.secrets.clientTLS())
			if err != nil {
				return err
			}
			defer conn.Close()
			if !slices.Contains(serials, conn.ConnectionState().PeerCertificates[0].SerialNumber.String()) {
				return errors.New("it has the old one")
			}
			return nil
		})
	}
}

func replaceAuthority(r *rehearsal) {
	restartClients := func() {
		r.restartServices()
		r.pipeline.stopJoin()
		r.pipeline.startJoin()
		r.canary.finish()
		r.canary = r.startCanary(clientArgs(chosenLoad().canaryFlags)...)
	}
	old := r.secrets.authority
	r.secrets.newAuthority()
	r.secrets.trust(old, r.secrets.authority)
	restartClients()
	rotateCertificates(r)
	r.workAndCheck()
	r.secrets.trust(r.secrets.authority)
	restartClients()
	roll(r)
}
