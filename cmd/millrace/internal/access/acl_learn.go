package access

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/scan"
)

func aclLearnCommand() *cobra.Command {
	var (
		out   command.OutputFlag
		c     command.Connection
		topic string
	)
	cmd := &cobra.Command{
		Use: "learn [PRINCIPAL...]", Short: "Propose the ACLs that clients need, based on the audit log",
		Long: `Learn reads the audit log and prints the commands that allow each principal what it did, and nothing more. First let the
clients run for a while on nodes with these settings:

  authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
  audit.topic=audit
  authorizer.learning=true

Then run the commands, and remove authorizer.learning.`,
		Example: "  millrace acl learn\n  millrace acl learn orders | sh", ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags(cmd)
	out.Flag(cmd, "text")
	cmd.Flags().StringVar(&topic, "topic", "audit", "the topic that audit.topic names")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		if _, err := cl.Topic(cmd.Context(), topic); err != nil {
			return err
		}
		seen, err := decisions(cmd.Context(), cl, topic)
		if err != nil {
			return err
		}
		for i := range args {
			args[i] = aclPrincipal(args[i])
		}
		rules := minimalRules(seen)
		if len(args) > 0 {
			rules = slices.DeleteFunc(rules, func(r access.Rule) bool { return !slices.Contains(args, r.Principal) })
		}
		if len(rules) == 0 {
			cmd.PrintErrln("Nothing was seen.")
		}
		for len(rules) > 0 {
			r, words := rules[0], []string{}
			for len(rules) > 0 && rules[0].Principal == r.Principal && rules[0].Resource == r.Resource {
				words, rules = append(words, access.Word(rules[0].Operation)), rules[1:]
			}
			if r.Pattern == kmsg.ACLResourcePatternTypeLiteral && (r.Name == "" || strings.HasSuffix(r.Name, "*")) { // the command would allow more than was done
				cmd.PrintErrf("Left out: %s %s %s %q. An entry cannot have this name alone.\n", r.Principal, strings.Join(words, ","), strings.ToLower(r.Kind.String()), r.Name)
				continue
			}
			p := proposal{r.Principal, words, r.Resource.String()}
			text := fmt.Sprintln(c.Called, "acl allow", command.Quoted(p.Principal), strings.Join(words, ","), command.Quoted(p.Resource))
			if err := out.Print(cmd, p, text); err != nil {
				return err
			}
		}
		return nil
	}
	return cmd
}

// proposal is a line of `acl learn --output json`.
type proposal struct {
	Principal  string   `json:"principal"`
	Operations []string `json:"operations"`
	Resource   string   `json:"resource"`
}

// decisions reads the log of decisions to its end.
func decisions(ctx context.Context, c *command.Cluster, topic string) (seen []access.Rule, err error) {
	tail := scan.Tail{Client: c.Client, Topic: topic, Isolation: scan.Uncommitted}
	err = tail.ReadNew(ctx, nil, func(r *kgo.Record) {
		var d struct {
			Principal, Host, Operation, Resource, Name string
			Super, All                                 bool
		}
		if json.Unmarshal(r.Value, &d) != nil || d.Super { // a super user needs no entries
			return
		}
		one := access.Rule{Resource: access.Resource{Name: d.Name, Pattern: kmsg.ACLResourcePatternTypeLiteral},
			Principal: d.Principal, Host: "*", Permission: kmsg.ACLPermissionTypeAllow}
		if d.All {
			one.Pattern = kmsg.ACLResourcePatternTypePrefixed // every name begins with nothing
		}
		var err, bad error
		if one.Operation, err = kmsg.ParseACLOperation(d.Operation); err == nil {
			one.Kind, bad = kmsg.ParseACLResourceType(d.Resource)
		}
		if err == nil && bad == nil {
			seen = append(seen, one)
		}
	})
	return seen, kafkaerr.Explain(err)
}

// minimalRules are the entries that allow what was seen, each once and without those that another implies. A client that lists all topics needs to
// see them all only if it uses none of them by name: otherwise it looks for those that it uses.
func minimalRules(seen []access.Rule) (rules []access.Rule) {
	all := make(map[access.Rule]bool, len(seen))
	for _, r := range seen {
		all[r] = true
	}
	for r := range all {
		if r.Pattern == kmsg.ACLResourcePatternTypePrefixed && slices.ContainsFunc(seen, func(other access.Rule) bool {
			return other.Pattern == kmsg.ACLResourcePatternTypeLiteral && other.Principal == r.Principal && other.Kind == r.Kind &&
				(other.Operation == r.Operation || slices.Contains(implying(r.Operation), other.Operation))
		}) {
			continue
		}
		if !slices.ContainsFunc(implying(r.Operation), func(stronger kmsg.ACLOperation) bool {
			other := r
			other.Operation = stronger
			return all[other]
		}) {
			rules = append(rules, r)
		}
	}
	slices.SortFunc(rules, func(a, b access.Rule) int {
		return cmp.Or(strings.Compare(a.Principal, b.Principal), strings.Compare(a.Resource.String(), b.Resource.String()), cmp.Compare(a.Operation, b.Operation))
	})
	return rules
}
