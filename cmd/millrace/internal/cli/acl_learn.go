package cli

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

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli/scripts/dial"
)

func aclLearnCommand() *cobra.Command {
	var (
		c     connection
		topic string
	)
	cmd := &cobra.Command{
		Use: "learn [PRINCIPAL...]", Short: "Propose the entries that clients need for their logged requests",
		Long: `Learn reads the log of decisions and prints the commands that allow each principal what it did, and nothing more. Let the clients run for a
while on nodes with these settings before:

  authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
  audit.topic=audit
  authorizer.learning=true

Then run the commands, and take authorizer.learning away.`,
		Example: "  millrace acl learn\n  millrace acl learn orders | sh", ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.flags(cmd)
	cmd.Flags().StringVar(&topic, "topic", "audit", "the topic that audit.topic names")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := c.open(cmd, func(dial.Properties) ([]kgo.Opt, error) {
			return []kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}})}, nil
		})
		if err != nil {
			return err
		}
		defer cl.Close()
		if _, err := cl.topic(cmd.Context(), topic); err != nil {
			return err
		}
		seen, err := cl.decisions(cmd.Context(), topic)
		if err != nil {
			return err
		}
		for i := range args {
			args[i] = aclPrincipal(args[i])
		}
		rules := leastRules(seen)
		if len(args) > 0 {
			rules = slices.DeleteFunc(rules, func(r aclRule) bool { return !slices.Contains(args, r.principal) })
		}
		if len(rules) == 0 {
			cmd.PrintErrln("Nothing was seen.")
		}
		for len(rules) > 0 {
			r, words := rules[0], []string{}
			for len(rules) > 0 && rules[0].principal == r.principal && rules[0].aclResource == r.aclResource {
				words, rules = append(words, aclWord(rules[0].operation)), rules[1:]
			}
			if r.pattern == kmsg.ACLResourcePatternTypeLiteral && (r.name == "" || strings.HasSuffix(r.name, "*")) { // the command would allow more than was done
				cmd.PrintErrf("Left out: %s %s %s %q. An entry cannot have this name alone.\n", r.principal, strings.Join(words, ","), strings.ToLower(r.kind.String()), r.name)
				continue
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s acl allow %s %s %s\n", c.called, quoted(r.principal), strings.Join(words, ","), quoted(r.aclResource.String()))
		}
		return nil
	}
	return cmd
}

// decisions reads the log of decisions to its end.
func (c *cluster) decisions(ctx context.Context, topic string) (seen []aclRule, err error) {
	spans, err := c.spans(ctx, topic, []int32{0}, false)
	if err != nil {
		return nil, err
	}
	for next := spans[0].start; next < spans[0].end; {
		fetches := c.client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, dial.Explain(err)
		}
		for _, r := range fetches.Records() {
			next = r.Offset + 1
			var d struct {
				Principal, Host, Operation, Resource, Name string
				Super, All                                 bool
			}
			if json.Unmarshal(r.Value, &d) != nil || d.Super { // a super user needs no entries
				continue
			}
			one := aclRule{aclResource: aclResource{name: d.Name, pattern: kmsg.ACLResourcePatternTypeLiteral}, principal: d.Principal, host: "*", permission: kmsg.ACLPermissionTypeAllow}
			if d.All {
				one.pattern = kmsg.ACLResourcePatternTypePrefixed // every name begins with nothing
			}
			var bad error
			if one.operation, err = kmsg.ParseACLOperation(d.Operation); err == nil {
				one.kind, bad = kmsg.ParseACLResourceType(d.Resource)
			}
			if err == nil && bad == nil {
				seen = append(seen, one)
			}
		}
	}
	return seen, nil
}

// leastRules are the entries that allow what was seen, each once and without those that another implies. A client that lists all topics needs to
// see them all only if it uses none of them by name: otherwise it looks for those that it uses.
func leastRules(seen []aclRule) (rules []aclRule) {
	all := make(map[aclRule]bool, len(seen))
	for _, r := range seen {
		all[r] = true
	}
	for r := range all {
		if r.pattern == kmsg.ACLResourcePatternTypePrefixed && slices.ContainsFunc(seen, func(other aclRule) bool {
			return other.pattern == kmsg.ACLResourcePatternTypeLiteral && other.principal == r.principal && other.kind == r.kind &&
				(other.operation == r.operation || slices.Contains(implied[r.operation], other.operation))
		}) {
			continue
		}
		if !slices.ContainsFunc(implied[r.operation], func(stronger kmsg.ACLOperation) bool {
			other := r
			other.operation = stronger
			return all[other]
		}) {
			rules = append(rules, r)
		}
	}
	slices.SortFunc(rules, func(a, b aclRule) int {
		return cmp.Or(strings.Compare(a.principal, b.principal), strings.Compare(a.aclResource.String(), b.aclResource.String()), cmp.Compare(a.operation, b.operation))
	})
	return rules
}
