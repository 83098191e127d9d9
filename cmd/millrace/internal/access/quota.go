package access

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// quotaKeys has, for each quota, its name on the command line, Kafka's key and a description.
var quotaKeys = []struct{ word, key, means string }{
	{"produce", "producer_byte_rate", "bytes produced per second"},
	{"fetch", "consumer_byte_rate", "bytes fetched per second"},
	{"time", "request_percentage", "percent of one processor that requests take"},
	{"mutations", "controller_mutation_rate", "partitions created or deleted per second"},
	{"connections", "connection_creation_rate", "new connections per second from an IP address"},
}

func QuotaCommand() *cobra.Command {
	var help strings.Builder
	for _, k := range quotaKeys {
		fmt.Fprintf(&help, "  %-12s %s\n", k.word, k.means)
	}
	cmd := &cobra.Command{
		Use:   "quota",
		Short: "Limit the throughput and request rate of clients",
		Long: `Quota lists and changes the quotas of clients:

` + help.String() + `
A quota applies to user=NAME, client=ID, both, or ip=ADDRESS. An empty name, as in user=, sets the default quota.`,
		Example: `  millrace quota set user=orders produce=10MiB fetch=20MiB
  millrace quota set user= time=50
  millrace quota list
  millrace quota remove user=orders fetch`,
		GroupID: command.ClientGroup, Args: cobra.ArbitraryArgs, RunE: command.Parent,
	}
	cmd.AddCommand(quotaListCommand(), quotaSetCommand(), quotaRemoveCommand())
	return cmd
}

func quotaKey(word string) (string, bool) {
	for _, k := range quotaKeys {
		if word == k.word || word == k.key {
			return k.key, true
		}
	}
	return "", false
}

// parseQuota splits the arguments into the quota entity (user=, client= and ip=) and the rest.
func parseQuota(args []string) (of kadm.ClientQuotaEntity, rest []string, err error) {
	for _, arg := range args {
		kind, name, ok := strings.Cut(arg, "=")
		kind = map[string]string{"user": "user", "client": "client-id", "ip": "ip"}[kind]
		if !ok || kind == "" {
			rest = append(rest, arg)
			continue
		}
		part := kadm.ClientQuotaEntityComponent{Type: kind}
		if name != "" {
			part.Name = &name
		}
		of = append(of, part)
	}
	if len(of) == 0 {
		return nil, nil, command.Usagef("a quota belongs to user=NAME, client=ID or ip=ADDRESS")
	}
	return of, rest, nil
}

// quotaOwner writes an entity as the commands take it.
func quotaOwner(of kadm.ClientQuotaEntity) string {
	var parts []string
	for _, part := range of {
		text := map[string]string{"user": "user", "client-id": "client", "ip": "ip"}[part.Type] + "="
		if part.Name != nil {
			text += *part.Name
		}
		parts = append(parts, text)
	}
	slices.Sort(parts)
	slices.Reverse(parts) // the user first
	return strings.Join(parts, " ")
}

func quotaListCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
	)
	cmd := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List all quotas", Example: "  millrace quota list --output json", Args: cobra.NoArgs}
	c.Flags(cmd)
	out.Flag(cmd, "table")
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, _ []string) error {
		all, err := access.Quotas(cmd.Context(), cl.Client)
		if err != nil {
			return err
		}
		slices.SortFunc(all, func(a, b kadm.DescribedClientQuota) int {
			return strings.Compare(quotaOwner(a.Entity), quotaOwner(b.Entity))
		})
		list := out.Listing(cmd, "OF", "QUOTA", "LIMIT")
		for _, q := range all {
			slices.SortFunc(q.Values, func(a, b kadm.ClientQuotaValue) int { return strings.Compare(a.Key, b.Key) })
			for _, v := range q.Values {
				line := map[string]any{"of": quotaOwner(q.Entity), "quota": v.Key, "limit": v.Value}
				list.Add(line, quotaOwner(q.Entity), v.Key, strconv.FormatFloat(v.Value, 'f', -1, 64))
			}
		}
		return list.End("There are no quotas.")
	})
	return cmd
}

func quotaSetCommand() *cobra.Command {
	var c command.Connection
	cmd := &cobra.Command{
		Use: "set OWNER QUOTA=LIMIT...", Short: "Set quotas",
		Long:    "Set creates or changes quotas. In a byte rate, such as 10MB/s, 1MB is 1MiB.",
		Example: "  millrace quota set user=orders client=loader produce=512KiB",
		Args:    command.Arguments(2, -1, "an owner and a quota, such as user=orders produce=10MiB"), ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		of, rest, err := parseQuota(args)
		if err != nil {
			return err
		}
		values, err := command.KeyValues("the quota", rest)
		if err != nil {
			return err
		}
		var ops []kadm.AlterClientQuotaOp
		for _, word := range command.SortedKeys(values) {
			key, known := quotaKey(word)
			if !known {
				return command.Usagef("there is no quota %q; `quota --help` lists them", word)
			}
			limit, ok := parseLimit(key, values[word])
			if !ok {
				return command.Usagef("%s is %q; it is a number", word, values[word])
			}
			ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Value: limit})
		}
		if len(ops) == 0 {
			return command.Usagef("%s needs a quota, such as produce=10MiB", cmd.CommandPath())
		}
		return alterQuota(cmd, &c, of, ops)
	}
	return cmd
}

// parseLimit reads the value of a quota. Brokers take only whole bytes per second, so a rate with a unit, such as 1GB/d, is rounded.
// It is at least 1, because brokers refuse 0.
func parseLimit(key, text string) (limit float64, ok bool) {
	limit, err := strconv.ParseFloat(text, 64)
	if err == nil || !strings.HasSuffix(key, "_byte_rate") {
		return limit, err == nil
	}
	rate, ok := amount.ParseRate(text, amount.Binary)
	return max(1, math.Round(rate)), ok
}

func quotaRemoveCommand() *cobra.Command {
	var (
		c   command.Connection
		yes command.YesFlag
	)
	cmd := &cobra.Command{
		Use: "remove OWNER [QUOTA...]", Aliases: []string{"rm"}, Short: "Remove some or all quotas of a user, client id or IP address",
		Example: "  millrace quota remove user=orders fetch",
		Long: "Remove deletes the named quotas of a user, client id or IP address, or all of them. It asks for confirmation on a terminal, but " +
			"not in a script.",
		Args: command.Arguments(1, -1, "an owner, such as user=orders"), ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		of, words, err := parseQuota(args)
		if err != nil {
			return err
		}
		var ops []kadm.AlterClientQuotaOp
		for _, word := range words {
			key, known := quotaKey(word)
			if !known {
				return command.Usagef("there is no quota %q; `quota --help` lists them", word)
			}
			ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Remove: true})
		}
		which := "the quota " + strings.Join(words, ", ")
		if len(ops) == 0 {
			which = "all quotas"
			for _, k := range quotaKeys {
				if (k.word == "connections") == (of[0].Type == "ip") {
					ops = append(ops, kadm.AlterClientQuotaOp{Key: k.key, Remove: true})
				}
			}
		}
		if err := yes.Confirm(cmd, "Remove %s of %s?", which, quotaOwner(of)); err != nil {
			return err
		}
		return alterQuota(cmd, &c, of, ops)
	}
	return cmd
}

func alterQuota(cmd *cobra.Command, c *command.Connection, of kadm.ClientQuotaEntity, ops []kadm.AlterClientQuotaOp) error {
	cl, err := c.Open(cmd, nil)
	if err != nil {
		return err
	}
	defer cl.Close()
	if of, err = access.Owner(cmd.Context(), cl.Client, of); err != nil {
		return err
	}
	preview := effects.OfQuotas(cmd.Context(), cl.Client, of, ops)
	if err := access.AlterQuotas(cmd.Context(), cl.Client, of, ops, command.DryRun(cmd)); err != nil {
		return err
	}
	// Verdict: harmless.
	command.Warn(cmd, preview.Warnings...)
	if preview.NoChange {
		return nil
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s the quotas of %s.\n", command.Did(cmd, "Altered", "Would alter"), quotaOwner(of))
	return nil
}
