package access

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/access"
)

func UserCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "user",
		Short: "Add and remove SCRAM users",
		Long: `User adds and removes the users that authenticate with SCRAM-SHA-512 or SCRAM-SHA-256. "millrace acl" manages their
permissions, and "millrace quota" their quotas.`,
		Example: `  millrace user add orders
  millrace user list
  millrace user remove orders`,
		GroupID: command.ClientGroup, Args: cobra.ArbitraryArgs, RunE: command.Parent,
	}
	cmd.AddCommand(userAddCommand(), userImportCommand(), userListCommand(), userRemoveCommand())
	return cmd
}

// scramMechanisms are the SCRAM mechanisms for which a user gets credentials, the stronger one first.
var scramMechanisms = []kadm.ScramMechanism{kadm.ScramSha512, kadm.ScramSha256}

func userAddCommand() *cobra.Command {
	var (
		c     command.Connection
		stdin bool
		file  string
	)
	cmd := &cobra.Command{
		Use: "add NAME", Short: "Add a user, or give one a new SCRAM password",
		Long: "Add generates a password and prints it once; no broker stores the password itself. With --password-stdin it reads the password " +
			"from the first line of stdin.",
		Example: `  millrace user add orders
  millrace user add orders --properties orders.properties
  pass kafka/orders | millrace user add orders --password-stdin`,
		Args: command.Arguments(1, 1, "the name of a user"), ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	cmd.Flags().BoolVar(&stdin, "password-stdin", false, "read the password from stdin")
	cmd.Flags().StringVar(&file, "properties", "", "write the user's client properties to a new `FILE`, and do not print the password")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if args[0] == "" {
			return errors.New("the name of the user is empty")
		}
		password := rand.Text()
		if stdin {
			text, err := io.ReadAll(io.LimitReader(cmd.InOrStdin(), 4096))
			if err != nil {
				return err
			}
			if password, _, _ = strings.Cut(string(text), "\n"); strings.TrimSpace(password) == "" {
				return errors.New("the input has no password")
			}
			password = strings.TrimSuffix(password, "\r")
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		var properties config.Properties
		if file != "" {
			if properties, err = propertiesFor(&c, cl, file, args[0], password); err != nil {
				return err
			}
		}
		if command.DryRun(cmd) {
			if err := cl.May(cmd, kmsg.ACLOperationAlter); err != nil {
				return err
			}
			return command.Would(cmd, "give the user %s a new password", args[0])
		}
		before, _ := cl.Admin.DescribeUserSCRAMs(cmd.Context(), args[0]) // only for the message
		err = withNewFile(file, properties, func() error {
			return access.SetPassword(cmd.Context(), cl.Admin, args[0], password, scramMechanisms...)
		})
		if err != nil {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "The user %s logs in by SCRAM-SHA-512 or SCRAM-SHA-256.\n", args[0])
		if len(before[args[0]].CredInfos) > 0 {
			cmd.PrintErrln("The user existed, and this has replaced its password. Clients need the new one for their next connection.")
			warnOfTokens(cmd, cl, args[0])
		}
		warnOfPlain(cmd, &c, args[0], before[args[0]])
		if file != "" {
			cmd.PrintErrf("Its client properties, with the password, are in %s.\n", file)
		} else if !stdin {
			fmt.Fprintln(cmd.OutOrStdout(), password)
		}
		return nil
	}
	return cmd
}

func userListCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
	)
	cmd := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the SCRAM users", Example: "  millrace user list --output json", Args: cobra.NoArgs}
	c.Flags(cmd)
	out.Flag(cmd, "table")
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, _ []string) error {
		users, err := cl.Admin.DescribeUserSCRAMs(cmd.Context())
		if err != nil {
			return err
		}
		list := out.Listing(cmd, "USER", "MECHANISMS")
		for _, u := range users.Sorted() {
			if u.Err != nil {
				return fmt.Errorf("%s: %w", u.User, u.Err)
			}
			var by []string
			for _, info := range u.CredInfos {
				by = append(by, info.Mechanism.String())
			}
			list.Add(map[string]any{"user": u.User, "mechanisms": by}, u.User, strings.Join(by, ", "))
		}
		return list.End("There are no users.")
	})
	return cmd
}

func userRemoveCommand() *cobra.Command {
	var (
		c   command.Connection
		yes command.YesFlag
	)
	cmd := &cobra.Command{
		Use: "remove NAME", Aliases: []string{"rm"}, Short: "Remove a user", Example: "  millrace user remove orders",
		Long: "Remove deletes the SCRAM credentials of a user. It asks for confirmation on a terminal, but not in a script.",
		Args: command.Arguments(1, 1, "the name of a user"), ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, args []string) error {
		users, err := cl.Admin.DescribeUserSCRAMs(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		if u := users[args[0]]; u.Err != nil {
			warnOfPlain(cmd, &c, args[0], u)
			if errors.Is(u.Err, kerr.ResourceNotFound) {
				return fmt.Errorf("there is no user %s", args[0])
			}
			return fmt.Errorf("%s: %w", args[0], u.Err)
		}
		if command.DryRun(cmd) {
			if err := cl.May(cmd, kmsg.ACLOperationAlter); err != nil {
				return err
			}
			return command.Would(cmd, "remove the user %s", args[0])
		}
		if err := yes.Confirm(cmd, "Remove the user %s? Clients can no longer log in with its SCRAM password.", args[0]); err != nil {
			return err
		}
		for _, info := range users[args[0]].CredInfos {
			if err := access.RemovePassword(cmd.Context(), cl.Admin, args[0], info.Mechanism); err != nil {
				return err
			}
		}
		fmt.Fprintf(cmd.OutOrStdout(), "Removed the user %s. The brokers close its SCRAM connections at their next request.\n", args[0])
		warnOfPlain(cmd, &c, args[0], users[args[0]])
		warnOfTokens(cmd, cl, args[0])
		printLeftovers(cmd, cl, args[0])
		return nil
	})
	return cmd
}

// warnOfPlain warns if the user also has a PLAIN password. Of Apache Kafka that is known only if the command has authenticated with it.
func warnOfPlain(cmd *cobra.Command, c *command.Connection, user string, described kadm.DescribedUserSCRAM) {
	if warning := access.FilePassword(described); warning != "" {
		cmd.PrintErrf("millrace: %s\n", warning)
		return
	}
	read, err := c.Read()
	if err != nil || !strings.EqualFold(read.Properties["sasl.mechanism"], "PLAIN") {
		return
	}
	if own, _, _ := read.Properties.Login(); own == user {
		cmd.PrintErrf("millrace: the PLAIN password of %s still works. It is in the brokers' sasl.jaas.config; with `up --secure`, change it in %s and restart\n",
			user, command.ClientFile)
	}
}

// warnOfTokens names the delegation tokens of a user, which do not depend on its password.
func warnOfTokens(cmd *cobra.Command, cl *command.Cluster, user string) {
	if tokens, _ := cl.Admin.DescribeDelegationTokens(cmd.Context(), kadm.Principal{Type: "User", Name: user}); len(tokens) > 0 {
		cmd.PrintErrf("It owns or renews %s. Tokens stay valid until they expire; `kafka-delegation-tokens --expire` revokes one.\n",
			command.Plural(int64(len(tokens)), "delegation token"))
	}
}

// printLeftovers names the ACLs and quotas of a removed user. A new user of the same name would get them.
func printLeftovers(cmd *cobra.Command, cl *command.Cluster, user string) {
	own := access.On(nil)
	own.Principal = new("User:" + user)
	if rules, _ := access.Matching(cmd.Context(), cl.Client, own); len(rules) > 0 {
		cmd.PrintErrf("It still has %s, which %s shows. A new user of that name would get them.\n",
			command.Plural(int64(len(rules)), "ACL"), cl.From.Suggest("acl", "list"))
	}
	if quotas, _ := access.Quotas(cmd.Context(), cl.Client, access.Owners{EntityType: "user", Match: &user}); len(quotas) > 0 {
		cmd.PrintErrf("It still has quotas, which %s shows.\n", cl.From.Suggest("quota", "list"))
	}
}
