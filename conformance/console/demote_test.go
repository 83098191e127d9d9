package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestABrokerIsDemoted(t *testing.T) {
	kafka, web, _ := up(t, "--nodes", "3")
	if _, err := kadm.NewClient(client(t, kafka)).CreateTopic(t.Context(), 6, 3, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	const leads = `(await (await fetch('/api/topics/orders')).json()).partitionList.some(p => p.leader === 2)`
	p := open(t, web)
	p.visit("/reassignments")
	p.click("Demote broker 2")
	p.click("Demote")
	p.see("demoted")
	until[bool](p, "no leader on broker 2", "!"+leads)
	p.click("End the demotion of broker 2")
	p.click("End demotion")
	until[bool](p, "a leader on broker 2", leads)
}
