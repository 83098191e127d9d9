package copyrules_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/copyrules/copycases"
)

func TestRoles(t *testing.T) {
	for _, c := range copycases.Topics {
		if got := copyrules.RoleOf(c.Name); got != c.Role {
			t.Errorf("%s has the role %s, want %s", c.Name, got, c.Role)
		}
		if copyrules.InternalTo(c.Name, copycases.Application) != c.Role.OfStreams() || copyrules.InternalTo(c.Name, "ap") {
			t.Errorf("%s belongs to the wrong application", c.Name)
		}
	}
	for topic, key := range map[string]string{"etl-configs": "connector-a", "etl-offset": `["a",{}]`, "etl-Status": "status-task-a-0"} {
		stores := copyrules.ConnectStores(topic)
		if len(stores) != 1 || stores[0].Stem(topic) != "etl-" || !stores[0].HasKey([]byte(key)) || stores[0].HasKey([]byte("order-1")) {
			t.Errorf("%s is not recognized by the key %s", topic, key)
		}
	}
}

func TestSettings(t *testing.T) {
	for _, c := range copycases.Settings {
		if got := copyrules.PortabilityOf(c.Key); got != c.Portability {
			t.Errorf("%s is %s, want %s", c.Key, got, c.Portability)
		}
	}
	if copyrules.Portable("link") || copyrules.Portable("link.cut") {
		t.Error("the state of a link is portable")
	}
	if !copyrules.SameValue("1.0E-4", "0.0001") || copyrules.SameValue("9223372036854775807", "9223372036854775806") {
		t.Error("only fractions have several spellings")
	}
}

func TestSchemas(t *testing.T) {
	for _, c := range copycases.Schemas {
		got := copyrules.CompareSchemas(c.Source.Log(), c.Target.Log())
		_, misread := got.Misreads(copycases.Topic, nil)
		merge := copyrules.SchemasMerge(c.Source.Log(), c.Target.Log())
		if got.Outcome != c.Outcome || misread != (c.Outcome == copyrules.SchemasClash) || merge != c.Merge {
			t.Errorf("%s: verdict %s, misread %t, merge %t", c.Name, got.Outcome, misread, merge)
		}
	}
}

func TestAnAllowWaitsForItsDeny(t *testing.T) {
	for _, c := range copycases.ACLs {
		source := copyrules.OnTopic(c.Source, copycases.Topic, "copy")
		allow := []copyrules.ACLChange{{Entry: source[0]}}
		if _, withheld := copyrules.SafeACLChanges(source, nil, allow); len(withheld) != 1 || withheld[0].Because != source[1] {
			t.Errorf("%s: withheld %v", c.Name, withheld)
		}
		wider := []acl.Entry{copycases.Deny(copycases.Refused, acl.All, "co*")}
		if _, withheld := copyrules.SafeACLChanges(source, wider, allow); len(withheld) > 0 {
			t.Errorf("%s: withheld %v, although the target denies as much", c.Name, withheld)
		}
	}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func randomACLs(r *rand.Rand) (all []acl.Entry) {
	for range r.IntN(6) {
		e := pick(r, copycases.Allow, copycases.Deny)(pick(r, "User:a", acl.AnyUser),
			pick[int8](r, acl.All, acl.Read, acl.Write, acl.Describe), pick(r, "*", "a*", "ab*", "a", "ab"))
		e.Host = pick(r, "*", "*", "::1", "0:0:0:0:0:0:0:1", "::/127", "::2/127", "::/64")
		e.Inactive = e.NeedsActivation() && r.IntN(3) == 0
		all = append(all, e)
	}
	return all
}

// allowed returns the authorizer's decisions on 64 requests, one in each bit.
func allowed(entries []acl.Entry) (bits uint64) {
	rules := acl.New(acl.Defaults{}, slices.Values(entries))
	for i := range 64 {
		if rules.Allowed([]string{"User:a", "User:b"}[i&1], []string{"::1", "::2"}[i>>1&1],
			[]int8{acl.Read, acl.Write, acl.Describe, acl.Create}[i>>2&3], acl.Topic, []string{"a", "ab", "abc", "b"}[i>>4]) {
			bits |= 1 << i
		}
	}
	return bits
}

func TestSafeChangesGiveNoNewAccess(t *testing.T) {
	for seed := range uint64(5000) {
		r := rand.New(rand.NewPCG(seed, 0))
		common := randomACLs(r)
		source, target := append(randomACLs(r), common...), append(randomACLs(r), common...)
		var changes []copyrules.ACLChange
		for _, e := range slices.Concat(source, target) {
			if slices.Contains(source, e) != slices.Contains(target, e) {
				changes = append(changes, copyrules.ACLChange{Entry: e, Remove: slices.Contains(target, e)})
			}
		}
		if _, withheld := copyrules.SafeACLChanges(source, target, changes); len(withheld) > 0 {
			t.Fatalf("seed %d: a complete copy withholds %v", seed, withheld)
		}
		some := slices.DeleteFunc(changes, func(copyrules.ACLChange) bool { return r.IntN(3) == 0 })
		safe, _ := copyrules.SafeACLChanges(source, target, some)
		either := allowed(source) | allowed(target)
		for _, c := range safe {
			target = slices.DeleteFunc(target, func(e acl.Entry) bool { return e == c.Entry })
			if !c.Remove {
				target = append(target, c.Entry)
			}
			if allowed(target)&^either != 0 {
				t.Fatalf("seed %d: %v gives access that neither cluster gave", seed, c)
			}
		}
	}
}

func TestNearestValue(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"segment.bytes", "20000", "1048576"},
		{"segment.bytes", "1048577", "1048577"},
		{"segment.bytes", "small", "small"},
		{"segment.ms", "20000", "20000"},
	} {
		if got := copyrules.NearestValue(c.key, c.value); got != c.want {
			t.Errorf("%s=%s becomes %s, want %s", c.key, c.value, got, c.want)
		}
	}
}
