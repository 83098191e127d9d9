package work

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

func TestLargePatternsAreBoundedInTheirSum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, large := Patterns{NewPool(namePatternBytes, nil)}, strings.Repeat("a{1000}", 5)
		_, release, err := p.Compile(large)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := p.Compile(large); !errors.Is(err, ErrBusy) {
			t.Errorf("a second large one: %v", err)
		}
		go func() {
			if _, release, err := p.CompileStored(large); err != nil {
				t.Error(err)
			} else {
				release()
			}
		}()
		synctest.Wait()
		if _, _, err := p.Compile(`orders\..*`); err != nil || !p.pool.Short() {
			t.Errorf("a usual one: %v; the stored one waits: %v", err, p.pool.Short())
		}
		release()
		synctest.Wait()
		if _, _, err := p.CompileStored(strings.Repeat("a", 1000) + "("); err == nil || p.pool.Used() != 0 {
			t.Errorf("%d bytes stay taken: %v", p.pool.Used(), err)
		}
	})
}

func TestAPatternThatIsSlowForANameIsRefused(t *testing.T) {
	list := func(n int, format string) string {
		names := make([]string, n)
		for i := range names {
			names[i] = fmt.Sprintf(format, i*7919)
		}
		return strings.Join(names, "|")
	}
	for pattern, want := range map[string]error{
		"": nil, `(?i)([a-z0-9_-]{1,249}\.){1,4}.*`: nil,
		list(1400, "shop.%d.orders"): nil, list(1400, "shop.%d.orders.*"): nil, list(500, ".*orders-%d.*"): nil,
		strings.Repeat("(?:.*){1000}", 10): errSlow, strings.Repeat("(?:.?){1000}", 10): errSlow,
		list(120, ".*.{200}%d"): errSlow, list(200, ".*"+strings.Repeat("a", 200)+"%d"): errSlow,
	} {
		p := NewPatterns()
		if _, _, err := p.Compile(pattern); err != want || err != nil && p.pool.Used() != 0 {
			t.Errorf("%.40s: %v, with %d bytes taken", pattern, err, p.pool.Used())
		}
		if _, _, err := p.CompileStored(pattern); err != nil {
			t.Errorf("%.40s, stored: %v", pattern, err)
		}
	}
}
