package routing

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

const settings = `transforms.row.type ExtractNewRecordState  transforms.flat.type Flatten$Value  transforms.own.type com.example.Own
	transforms.mask.type MaskField$Value  transforms.mask.fields ssn
	transforms.key.type MaskField$Key  transforms.key.fields ssn
	transforms.drop.type org.apache.kafka.connect.transforms.ReplaceField$Value  transforms.drop.exclude after.pin
	transforms.rename.type ReplaceField$Value  transforms.rename.renames tax:ssn,ssn:old
	transforms.sql.type Sql  transforms.sql.select (a||b)::text"ssn",c  transforms.star.type Sql  transforms.star.select *
	transforms.route.type RegexRouter  transforms.route.regex u(.*)  transforms.route.replacement x$1
	transforms.logical.type ByLogicalTableRouter  transforms.logical.topic.regex .*  transforms.logical.topic.replacement all
	predicates.users.type TopicNameMatches  predicates.users.pattern users
	predicates.others.type TopicNameMatches  predicates.others.pattern x.*
	predicates.tombstone.type RecordIsTombstone  predicates.header.type HasHeaderKey  predicates.header.name h `

// Each result has the topic, with a ? if the content of records may change it, and the hidden columns.
func TestWhatAChainDoesToATable(t *testing.T) {
	const maskIf, negated = " transforms.mask.predicate ", " transforms.mask.negate true"
	for chain, want := range map[string]string{
		"row,mask":                               "users ssn",
		"mask,row":                               "users ssn",
		"mask transforms.mask.fields source,pin": "users pin",
		"row,key":                                "users",
		"flat,drop":                              "users after.pin pin",
		"row,rename,mask":                        "users tax",
		"row,mask,rename":                        "users ssn",
		"row,sql,mask":                           "users a b",
		"row,star,mask":                          "users ssn",
		"logical":                                "all",

		"row,mask" + maskIf + "users":                         "users ssn",
		"row,mask" + maskIf + "others":                        "users",
		"row,mask" + maskIf + "users" + negated:               "users",
		"row,mask" + maskIf + "tombstone":                     "users",
		"row,mask" + maskIf + "tombstone" + negated:           "users ssn",
		"row,mask" + maskIf + "header":                        "users ssn",
		"row,route,mask" + maskIf + "others":                  "xsers ssn",
		"row,route,mask" + maskIf + "users":                   "xsers",
		"own,mask" + maskIf + "others":                        "users? ssn",
		"route transforms.route.predicate others":             "users",
		"route transforms.route.predicate header":             "users?",
		"mask transforms.mask.type com.example.DeepMaskField": "users? ssn",
		"route transforms.route.regex (":                      "users?",
		"row transforms.row.route.by.field f":                 "users?",
		"row,rename,mask transforms.rename.predicate header":  "users ssn tax",
	} {
		c := connect.Config{}.With(strings.Fields(settings + "transforms " + chain)...)
		p := ChainOf(c).Follow(Path{Topic: "users"})
		if p.ByContent {
			p.Topic += "?"
		}
		if got := strings.Join(append([]string{p.Topic}, p.Hidden...), " "); got != want {
			t.Errorf("%s: got %q, want %q", chain, got, want)
		}
	}
}
