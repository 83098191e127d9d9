package console

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/node"
)

func TestChecklistPageAgreesWithDoctor(t *testing.T) {
	t.Parallel()
	kafka, web, _ := up(t)
	create(t, client(t, kafka), "orders", 1, nil)
	p := open(t, web)
	p.visit("/")
	p.click("Production checklist")
	p.see("the topic orders has 1 replica", "authorizer.class.name is not set", "millrace config set cluster min.insync.replicas=2")
	p.pictures("checklist")
	got := until[[]string](p, "the items", `[...document.querySelectorAll('.attention .code')].map(item => item.textContent)`)

	out, _, _ := node.Run(t, "", "doctor", "--production", "-b", kafka) // it exits with 1
	verdict, _, _ := strings.Cut(out, "\n")
	p.see("Not ready for production", verdict)
	var want []string
	for _, item := range regexp.MustCompile(`(?m)^(\w.*?)  .* \[([a-z-]+)\]$`).FindAllStringSubmatch(out, -1) {
		want = append(want, item[1]+item[2])
	}
	if !slices.Equal(got, want) {
		t.Errorf("the page has %q, and doctor %q", got, want)
	}
}

func TestOverviewIsNotCalmAboveAStuckGroup(t *testing.T) {
	t.Parallel()
	kafka, web, _ := up(t)
	writeOrders(t, client(t, kafka), 100)
	hang(t, kafka, "billing", "orders")
	p := open(t, web)
	p.patience *= 3
	p.visit("/")
	text := until[string](p, "the stuck group", stuckLine+" && document.body.innerText")
	if strings.Contains(text, "Nothing needs attention") {
		t.Errorf("the overview says:\n%s", text)
	}

	if _, errOut, err := node.Run(t, "", "cluster", "mute", "group.stuck", "group/bill*", "--for", "forever", "-b", kafka); err != nil {
		t.Fatal(err, errOut)
	}
	p.see("muted permanently")
	p.click("Unmute")
	p.gone("muted permanently")
}

func TestOverviewDoesNotCountHiddenFindings(t *testing.T) {
	t.Parallel()
	n := node.Start(t, map[string]string{"default.replication.factor": "9"})
	web := beside(t, fmt.Sprintf("kafka.bootstrap.servers=%s\nauthentication.method=BASIC\nauthentication.file=%s\nrights.file=%s\n",
		n.Addr, save(t, "users", "ada: secret\n"), save(t, "rights", "role.shop.users=ada\nrole.shop.read=topic:orders\n")))
	p := open(t, strings.Replace(web, "//", "//ada:secret@", 1))
	p.visit("/")
	text := until[string](p, "the findings", `document.querySelector('.findings') && document.body.innerText`)
	for _, unwanted := range []string{"1 finding", "Nothing needs attention", "replication", "Production checklist"} {
		if strings.Contains(text, unwanted) {
			t.Errorf("the overview has %q:\n%s", unwanted, text)
		}
	}
}

func TestTheGroupOfAStoppedSink(t *testing.T) {
	t.Parallel()
	kafka, web, _ := up(t)
	run := func(input, line string) {
		if _, errOut, err := node.Run(t, input, append(strings.Fields(line), "--bootstrap-server", kafka)...); err != nil {
			t.Fatal(err, errOut)
		}
	}
	run("", "topic create orders -p 1")
	run("1\n2\n3\n4\n", "produce orders")
	run("", "consume orders --group connect-archive --count 1")
	run("", "topic alter orders -p 2")
	run("1\n2\n3\n", "produce orders -p 1")
	p := open(t, web)
	p.visit("/")
	p.see("3 records in partitions without a commit", "shows the connector, resume or restart it")
	p.gone("group delete")
	p.visit("/groups")
	p.see("no consumers")
}
