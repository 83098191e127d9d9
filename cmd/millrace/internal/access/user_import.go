package access

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

func userImportCommand() *cobra.Command {
	var (
		c       command.Connection
		replace bool
	)
	cmd := &cobra.Command{
		Use: "import FILE", Short: "Import the SCRAM credentials of Apache Kafka, so that users keep their passwords",
		Long: `Import reads the output of one of these tools from FILE, or from stdin for -:

  kafka-configs.sh     with --zookeeper HOST:2181 --describe --entity-type users
  zookeeper-shell.sh   each line "get /config/users/NAME", followed by its result
  kafka-dump-log.sh    with --cluster-metadata-decoder, for the newest snapshot of __cluster_metadata-0 and then its segments

If anything in the file is wrong, no user is imported. Existing users keep their credentials, unless --replace is given.
The file allows password guessing, so delete it afterwards.`,
		Example: `  millrace user import users.txt --dry-run
  millrace user import users.txt`,
		Args: command.Arguments(1, 1, "a file with SCRAM credentials"),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	cmd.Flags().BoolVar(&replace, "replace", false, "replace all credentials of the users that exist")
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, args []string) error {
		in := cmd.InOrStdin()
		if args[0] != "-" {
			file, err := os.Open(args[0])
			if err != nil {
				return err
			}
			defer file.Close()
			in = file
		}
		all, err := readCredentials(in)
		if err != nil {
			return fmt.Errorf("nothing was imported from %s: %w", args[0], err)
		}
		return importUsers(cmd, cl, all, replace)
	})
	return cmd
}

func importUsers(cmd *cobra.Command, cl *command.Cluster, all []access.Credential, replace bool) error {
	ctx := cmd.Context()
	if err := requireMillrace(ctx, cl.Client); err != nil {
		return err
	}
	existing, err := cl.Admin.DescribeUserSCRAMs(ctx)
	if err != nil {
		return err
	}
	var chosen []access.Credential
	var imported, kept []string
	for _, c := range all {
		if _, exists := existing[c.User]; exists && !replace {
			kept = append(kept, c.User)
		} else {
			chosen, imported = append(chosen, c), append(imported, c.User)
		}
	}
	if len(kept) > 0 {
		cmd.PrintErrf("These users exist, and keep their passwords without --replace: %s.\n", kafka.SomeOf(slices.Compact(kept)))
	}
	imported = slices.Compact(imported)
	what := command.Plural(int64(len(imported)), "user")
	if len(imported) > 0 {
		what += ": " + kafka.SomeOf(imported)
	}
	if command.DryRun(cmd) {
		if err := cl.May(cmd, kmsg.ACLOperationAlter); err != nil {
			return err
		}
		return command.Would(cmd, "import %s", what)
	}
	if err := access.StoreCredentials(ctx, cl.Client, chosen); err != nil {
		return err
	}
	err = parallel.Each(ctx, imported, parallel.Requests, func(ctx context.Context, user string) error {
		for _, old := range existing[user].CredInfos { // the replaced password must not stay valid with the other mechanism
			if slices.ContainsFunc(chosen, func(c access.Credential) bool { return c.User == user && c.Mechanism == old.Mechanism }) {
				continue
			}
			if err := access.RemovePassword(ctx, cl.Admin, user, old.Mechanism); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "Imported %s.\n", what)
	return nil
}

// requireMillrace refuses a cluster that would ignore the imported keys.
func requireMillrace(ctx context.Context, to kmsg.Requestor) error {
	if features, err := access.ProbeFeatures(ctx, to); err != nil || features.IsMillrace {
		return err
	}
	return errors.New("this is not a Millrace cluster; Apache Kafka cannot import credentials")
}
