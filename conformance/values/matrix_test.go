package values

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

var update = flag.Bool("update", false, "rewrite "+inexactFile)

const inexactFile = "testdata/inexact.txt"

type cell struct{ writer, reader, sample string }

// matrix has the verdict of each cell.
type matrix struct {
	mu       sync.Mutex
	verdicts map[cell]verdict
	listed   map[cell]verdict // in inexactFile
}

func (m *matrix) add(t *testing.T, c cell, v verdict, s sample, a arrival) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch m.verdicts[c] = v; {
	case v == wrong:
		t.Errorf("%s is wrong: %q arrives as %.300s", s.name, s.literal, a)
	case v > m.listed[c] && !*update:
		t.Errorf("%s is %v instead of %v: %q arrives as %.300s", s.name, v, m.listed[c], s.literal, a)
	case v == refused:
		t.Logf("%s is refused: %.300s", s.name, a)
	}
}

// addSilent adds the cells of a reader that has no findings.
func (m *matrix) addSilent(t *testing.T, writer, reader string, samples []sample, got arrivals) {
	for _, s := range samples {
		v := judge(s, got[s.name])
		m.add(t, cell{writer, reader, s.name}, verdictIf(v != reported, v), s, got[s.name])
	}
}

func TestMatrix(t *testing.T) {
	testrun.NeedsWhole(t)
	r, samples := startRig(t), allSamples(t)
	r.startMariaDB(t)
	m := &matrix{verdicts: map[cell]verdict{}, listed: readInexact(t)}
	checkPlugins(t, r)

	for _, s := range samples {
		if !slices.ContainsFunc(encodings, func(e *encoding) bool { schema, _ := e.record(s); return schema != "" }) {
			t.Errorf("no format takes the sample %s", s.name)
		}
	}
	for _, e := range encodings {
		t.Run(e.name, func(t *testing.T) { m.fill(t, r, r.writeWithPeer(t, e, samples)) })
	}
	captured := func(db database, encodings ...*encoding) {
		t.Run(db.name, func(t *testing.T) {
			for _, src := range r.writeWithCDC(t, db, samples, encodings...) {
				t.Run(src.encoding.name, func(t *testing.T) { m.fill(t, r, src) })
			}
		})
	}
	captured(r.postgresSource(), connectJSON, avro, jsonSchema, protobuf)
	captured(r.mariaDBSource(), connectJSON, avro)

	counts := map[verdict]int{}
	for _, v := range m.verdicts {
		counts[v]++
	}
	t.Logf("%d samples, %d cells: %v", len(samples), len(m.verdicts), counts)
	if *update {
		all := readInexact(t) // -run may have left cells out
		maps.Copy(all, m.verdicts)
		writeInexact(t, all)
	}
}

// maxReaders is how many readers run at once. They wait for much of their time.
const maxReaders = 5

// fill adds the cells of one source.
func (m *matrix) fill(t *testing.T, r *rig, src *source) {
	var all sync.WaitGroup
	defer all.Wait()
	running := make(chan struct{}, maxReaders)
	start := func(name string, test func(*testing.T)) {
		running <- struct{}{}
		all.Go(func() {
			defer func() { <-running }()
			t.Run(name, test)
		})
	}
	for _, reader := range readers {
		if reader.takes(src) {
			start(reader.name, func(t *testing.T) { m.addSilent(t, src.name, reader.name, src.samples, reader.read(t, r, src)) })
		}
	}
	for _, route := range routes {
		if route.sources(src) {
			start(route.name, func(t *testing.T) { m.addRoute(t, &run{rig: r, route: route, src: src, got: arrivals{}}) })
		}
	}
	for _, w := range rewriters {
		if src.hasRegistry() && !src.captured {
			start("written-by-"+w.name, func(t *testing.T) { m.addRewriter(t, r, w, src) })
		}
	}
}

// findingTimeout is how long a finding may take after its record has arrived.
const findingTimeout = 20 * time.Second

func (m *matrix) addRoute(t *testing.T, x *run) {
	samples := slices.DeleteFunc(slices.Clone(x.src.samples), func(s sample) bool { return x.route.samples != nil && !x.route.samples(s) })
	x.drain(t, samples)
	var findings []string
	unreported := func(s sample) bool {
		return judge(s, x.got[s.name]) == reported &&
			!slices.ContainsFunc(findings, func(finding string) bool { return names(finding, x.src.topic(s)) })
	}
	for deadline := time.Now().Add(findingTimeout); slices.ContainsFunc(samples, unreported) && time.Now().Before(deadline); {
		time.Sleep(time.Second)
		findings = x.findings(t, x.connectors)
	}
	for _, s := range samples {
		v := judge(s, x.got[s.name])
		merges := v == reported && x.route.key // rounded keys can become equal
		m.add(t, cell{x.src.name, x.route.name, s.name}, verdictIf(!unreported(s) && !merges, v), s, x.got[s.name])
	}
	for _, connector := range x.connectors {
		mustCall(t, "DELETE", x.worker+"/connectors/"+connector, "", "")
	}
}

func (m *matrix) addRewriter(t *testing.T, r *rig, w rewriter, peer *source) {
	samples := slices.DeleteFunc(slices.Clone(peer.samples), func(s sample) bool { return !w.takes(peer.encoding, s) })
	src, got := &source{name: w.name + "_" + peer.name, encoding: peer.encoding}, arrivals{}
	r.createTopics(t, src.topics(samples)...)
	for _, s := range samples {
		if refusal := w.write(t, r, peer.encoding, s, peer.topic(s)+"-value", src.topic(s)); refusal != "" {
			got[s.name] = arrival{refusal: refusal}
		} else {
			src.samples = append(src.samples, s)
		}
	}
	maps.Copy(got, readWithPeer(t, r, src))
	m.addSilent(t, src.name, "python", samples, got)
}

// withoutValues has the plugins that the matrix leaves out, by the reason.
var withoutValues = map[string][]string{
	"it has one primitive type, and no logical ones": {"BooleanConverter", "ByteArrayConverter", "DoubleConverter", "FloatConverter",
		"IntegerConverter", "LongConverter", "ShortConverter", "StringConverter", "SimpleHeaderConverter"},
	"it reads no field of a row": {"ByLogicalTableRouter", "DropHeaders", "Filter", "InsertHeader", "ReadToInsertEvent", "RegexRouter",
		"TimestampRouter"},
	"it takes records of its own form": {"EventRouter", "Pipeline"},
}

// checkPlugins fails for a sink, a converter or a transform of the worker that is neither in the matrix nor in withoutValues.
func checkPlugins(t *testing.T, r *rig) {
	known := slices.Concat(slices.Collect(maps.Values(withoutValues))...)
	var configs strings.Builder
	for _, e := range encodings {
		for _, route := range routes {
			configs.WriteString(r.config(route, &source{encoding: e}, "", nil) + r.config(route, &source{encoding: e, captured: true}, "", nil))
		}
	}
	for _, plugin := range mustCall(t, "GET", r.worker+"/connector-plugins?connectorsOnly=false", "", "").Items {
		class, _, _ := strings.Cut(member(plugin, "class"), "$")
		name := class[strings.LastIndex(class, ".")+1:]
		if kind := member(plugin, "type"); kind == "source" || kind == "predicate" || slices.Contains(known, name) {
			continue
		}
		if !strings.Contains(configs.String(), `:"`+name+`"`) && !strings.Contains(configs.String(), `:"`+name+"$") {
			t.Errorf("the matrix lacks %s", class)
		}
	}
}

// readInexact reads lines of a verdict, a writer, a reader and samples.
func readInexact(t *testing.T) map[cell]verdict {
	text, err := os.ReadFile(inexactFile)
	check(t, err)
	listed := map[cell]verdict{}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 3 && words[0] != "#" {
			for _, name := range words[3:] {
				listed[cell{words[1], words[2], name}] = verdict(slices.Index(verdictNames, words[0]))
			}
		}
	}
	return listed
}

func writeInexact(t *testing.T, verdicts map[cell]verdict) {
	const maxLine = 140
	lines := []string{"# The cells that are not exact: the verdict, the writer, the reader, and samples. doc.go says how to rewrite this file."}
	for _, c := range slices.SortedFunc(maps.Keys(verdicts), func(a, b cell) int {
		return cmp.Or(cmp.Compare(verdicts[b], verdicts[a]), cmp.Compare(a.writer, b.writer), cmp.Compare(a.reader, b.reader),
			cmp.Compare(a.sample, b.sample))
	}) {
		if verdicts[c] == exact || verdicts[c] == wrong {
			continue
		}
		start := fmt.Sprint(verdicts[c], " ", c.writer, " ", c.reader)
		if last := lines[len(lines)-1]; !strings.HasPrefix(last, start+" ") || len(last)+len(c.sample) > maxLine {
			lines = append(lines, start)
		}
		lines[len(lines)-1] += " " + c.sample
	}
	check(t, os.WriteFile(inexactFile, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
}
