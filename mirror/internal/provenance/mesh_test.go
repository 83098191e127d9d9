package provenance

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// rule is how the mirrors of a simulated mesh decide. The zero value is the rule of this package; each field plants a simpler one.
type rule struct {
	visited  bool // drop a record if the target is among the clusters that it has visited
	unsealed bool // believe every header
	apart    bool // store positions after the records, not with them
}

// row is a record in the log of a region.
type row struct {
	id       int
	epoch    int32
	producer int64
	header   []byte
	visited  string // for the planted rule
}

type region struct {
	log   Log
	rows  []row
	epoch int32
	held  Vector
	read  map[int]int // by upstream: where to go on
	pid   int64       // of its mirror
}

// applications write with these producers; mirrors with higher ones.
const applications = 100

// mesh runs one random mesh: producers everywhere, mirrors that crash within a transaction or lose their state, leaders that change, flows
// that come and go, applications that write records back with their headers. Then all flows run to their ends.
func mesh(seed uint64, by rule) error {
	r := rand.New(rand.NewPCG(seed, 1))
	n := 2 + r.IntN(7)
	regions := make([]*region, n)
	for i := range regions {
		regions[i] = &region{log: Log{Source: Source{fmt.Sprint("cluster/", i), "topic"}, Topic: "t"}, held: Vector{}, read: map[int]int{},
			pid: applications + int64(i)}
	}
	connect := func(x, y int) {
		if _, is := regions[y].read[x]; x != y && !is {
			regions[y].read[x] = 0 // one that comes back begins at the log's start
		}
	}
	for i := range n {
		connect(i, (i+1)%n)
	}
	for range r.IntN(n * n) {
		connect(r.IntN(n), r.IntN(n))
	}
	ids := 0
	write := func(x int, header []byte, visited string) {
		g := regions[x]
		g.rows = append(g.rows, row{id: ids, epoch: g.epoch, producer: r.Int64N(applications), header: header, visited: visited})
		ids++
	}
	// step is one transaction of the mirror of y, with records of x.
	step := func(y, x, limit int, crash bool) (moved bool) {
		from, to := regions[x], regions[y]
		at, held := to.read[x], maps.Clone(to.held)
		var out []row
		for ; limit > 0 && at < len(from.rows); limit-- {
			c := from.rows[at]
			here := Position{c.epoch, int64(at)}
			o, _ := from.log.Origin(c.header, c.producer, here)
			if by.unsealed && c.header != nil {
				o, _, _ = parse(c.header)
			}
			visited := c.visited + "," + strconv.Itoa(x) + ","
			take := false
			if by.visited {
				take = !strings.Contains(visited, ","+strconv.Itoa(y)+",")
			} else {
				take = held.Take(to.log.Cluster, o)
			}
			if take {
				out = append(out, row{c.id, to.epoch, to.pid, to.log.AppendHeader(nil, o, to.pid), visited})
			}
			at++
		}
		moved = at != to.read[x]
		if !crash || by.apart {
			to.rows = append(to.rows, out...)
		}
		if !crash {
			to.held, to.read[x] = held, at
		}
		return moved
	}
	for range 1500 {
		x, y := r.IntN(n), r.IntN(n)
		_, flows := regions[y].read[x]
		switch k := r.IntN(100); {
		case k < 35:
			write(x, nil, "")
		case k < 40: // an application copies a record of some region, with its headers
			if rows := regions[y].rows; len(rows) > 0 {
				c := rows[r.IntN(len(rows))]
				write(x, c.header, "")
			}
		case k < 42:
			regions[x].epoch++
		case k < 44:
			if flows && (x+1)%n != y {
				delete(regions[y].read, x)
			} else {
				connect(x, y)
			}
		case k < 45 && !by.visited: // the state of a mirror is lost, and made anew from the log; its next producer is another
			g := regions[y]
			g.held, g.pid = Vector{}, g.pid+100
			for i, c := range g.rows {
				if o, copied := g.log.Origin(c.header, c.producer, Position{c.epoch, int64(i)}); copied {
					g.held.Note(o)
				}
			}
			for x := range g.read {
				g.read[x] = 0
			}
		default:
			if flows {
				step(y, x, 1+r.IntN(20), r.IntN(4) == 0)
			}
		}
	}
	for moved, rounds := true, 0; moved; rounds++ {
		if moved = false; rounds > 4*n {
			return fmt.Errorf("seed %d, %d regions: records go round", seed, n)
		}
		for y := range regions {
			for x := range regions {
				if _, flows := regions[y].read[x]; flows && step(y, x, 1<<30, false) {
					moved = true
				}
			}
		}
	}
	for i, g := range regions {
		count := make([]int, ids)
		for _, c := range g.rows {
			count[c.id]++
		}
		for id, c := range count {
			if c != 1 {
				return fmt.Errorf("seed %d, %d regions: region %d has record %d %d times", seed, n, i, id, c)
			}
		}
	}
	return nil
}

func TestEachRegionOfAnyMeshHasEachRecordOnce(t *testing.T) {
	for seed := range uint64(100) {
		if err := mesh(seed, rule{}); err != nil {
			t.Fatal(err)
		}
	}
}

// The simulation finds what is wrong with simpler rules.
func TestSimplerRulesFail(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, by := range map[string]rule{"a list of the clusters visited": {visited: true}, "headers without a seal": {unsealed: true}, "positions apart from records": {apart: true}} {
		failed := 0
		for seed := range uint64(10) {
			if mesh(seed, by) != nil {
				failed++
			}
		}
		if failed < 5 {
			t.Errorf("%s: only %d of 10 meshes fail", name, failed)
		}
	}
}

func FuzzHeader(f *testing.F) {
	f.Add([]byte("1/a%2Fb/c/3/17/0011223344556677"))
	f.Add([]byte("1/////"))
	f.Fuzz(func(t *testing.T, header []byte) {
		o, _, err := parse(header)
		if err != nil {
			return
		}
		l := Log{Source: Source{"x", "y"}, Topic: "t", Partition: 2}
		if back, copied := l.Origin(l.AppendHeader(nil, o, 7), 7, Position{}); !copied || back != o {
			t.Errorf("%q is %v, then %v", header, o, back)
		}
		if _, copied := l.Origin(l.AppendHeader(nil, o, 7), 8, Position{}); copied {
			t.Error("the seal fits another producer")
		}
	})
}
