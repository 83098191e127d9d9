package plugin

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestTooManyAliasesAreRefusedAndNotRead(t *testing.T) {
	names := make([]string, maxAliases+1)
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	list := strings.Join(names, ",")
	c, err := slices.Concat(common, sourceKeys).Parse(map[string]string{
		"transforms": list, "predicates": list, "topic.creation.groups": list,
	})
	if err == nil || strings.Count(err.Error(), "aliases are allowed") != 3 {
		t.Errorf("%.200v", err)
	}
	if n := len(Transforms.Get(c)) + len(Predicates.Get(c)) + len(CreationGroups.Get(c)); n > 0 {
		t.Errorf("a validation would look at %d aliases", n)
	}
}

func TestALongAliasIsRefused(t *testing.T) {
	longest := strings.Repeat("a", maxAliasBytes)
	if fits, long := distinct([]string{longest}), distinct([]string{longest + "a"}); fits != nil || long == nil {
		t.Errorf("the longest alias: %v; a longer one: %v", fits, long)
	}
}
