package health

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

func TestUsersThatOnlySomeNodesHaveAreNamed(t *testing.T) {
	type users = map[string][]int8
	at := func(offset int64, u users) *finding.Users { return &finding.Users{Offset: offset, Mechanisms: u} }
	admin := at(9, users{"admin": {2}})
	for name, c := range map[string]struct {
		nodes []*finding.Users
		want  []string
	}{
		"equal users":              {[]*finding.Users{admin, admin}, nil},
		"a node without users":     {[]*finding.Users{at(9, nil), admin, admin}, []string{"admin"}},
		"other users":              {[]*finding.Users{admin, admin, at(9, users{"guest": {2}})}, []string{"admin", "guest"}},
		"another mechanism":        {[]*finding.Users{admin, at(9, users{"admin": {1, 2}})}, []string{"admin"}},
		"a node that lags":         {[]*finding.Users{admin, at(8, nil)}, nil},
		"a node that does not say": {[]*finding.Users{admin, nil}, nil},
	} {
		l, v := &snapshot{nodes: map[int32]finding.NodeReport{}}, new(evaluation)
		for id, u := range c.nodes {
			l.nodes[int32(id)] = finding.NodeReport{Node: int32(id), Users: u}
		}
		l.checkUsers(v)
		advises := func(f finding.Finding, user string) bool {
			return strings.Contains(f.Remedy, "`millrace user add "+user+"`")
		}
		if !slices.EqualFunc(v.steady, c.want, advises) {
			t.Errorf("%s: got %+v, want findings for %v", name, v.steady, c.want)
		}
	}
}
