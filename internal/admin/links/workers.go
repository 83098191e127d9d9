package links

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// A Connect worker checks only at its start whether its topics are copies. After `link back` it would keep running its connectors,
// in addition to the workers of the other cluster.

const connectorStatusKey = "status-connector-"

// noteWorkers marks the status topics of the Connect clusters that run connectors. A Connect cluster moves with all its three topics.
func (l *Link) noteWorkers(ctx context.Context, all []Return) {
	for i, r := range all {
		isStatus := func(s copyrules.ConnectStore) bool { return s.HasKey([]byte(connectorStatusKey)) }
		if r.local.settings[keyCleanup] != "compact" || !slices.ContainsFunc(copyrules.ConnectStores(r.Topic), isStatus) {
			continue
		}
		switch running, err := l.runningConnectors(ctx, r.Topic); {
		case len(running) > 0:
			all[i].Connectors = running
			all[i].Note = fmt.Sprintf("Connect workers that use %s are running %s. They would continue, "+
				"so these connectors could run in both clusters", r.Topic, kafka.SomeOf(running))
		case err != nil:
			all[i].Note = fmt.Sprintf("stop any Connect workers that use %s; they cannot be checked: %v", r.Topic, kafkaerr.Explain(err))
		}
	}
}

// runningConnectors returns the connectors that a status topic shows as running on a worker that is still a member of its group.
func (l *Link) runningConnectors(ctx context.Context, topic string) (names []string, _ error) {
	members, unlisted := l.workerMetadata(ctx)
	if len(members) == 0 {
		return nil, unlisted
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	running, foreign := map[string]bool{}, false
	err := l.readRecords(ctx, here, topic, allRanges, func(r record.Record) {
		if !bytes.HasPrefix(r.Key, []byte("status-")) { // an application's topic, which may be large
			foreign = true
			cancel()
		}
		var status struct {
			State  string `json:"state"`
			Worker string `json:"worker_id"`
		}
		if name, is := strings.CutPrefix(string(r.Key), connectorStatusKey); is {
			running[name] = json.Unmarshal(r.Value, &status) == nil && status.State == "RUNNING" &&
				bytes.Contains(members, []byte("://"+status.Worker+"/"))
		}
	})
	switch {
	case foreign:
		return nil, nil
	case err != nil:
		return nil, err
	}
	for name, runs := range running {
		if runs {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, unlisted
}

// workerMetadata returns the joined metadata of the members of all Connect groups, which has their URLs. An error may come with a part.
func (l *Link) workerMetadata(ctx context.Context) (all []byte, _ error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	listed, failure := kadm.NewClient(l.client).ListGroups(ctx)
	request := kmsg.NewPtrDescribeGroupsRequest()
	for _, g := range listed.Sorted() {
		if g.ProtocolType == "connect" && g.State != "Empty" {
			request.Groups = append(request.Groups, g.Group)
		}
	}
	if len(request.Groups) == 0 {
		return nil, failure
	}
	response, err := request.RequestWith(ctx, l.client)
	if err != nil {
		return nil, err
	}
	for _, g := range response.Groups {
		failure = cmp.Or(failure, kafkaerr.Code(g.ErrorCode, nil))
		for _, m := range g.Members {
			all = append(all, m.ProtocolMetadata...)
			if len(m.ProtocolMetadata) == 0 {
				failure = fmt.Errorf("the group %s is rebalancing", g.Group)
			}
		}
	}
	return all, failure
}
