package cluster

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// examining returns the RunE of a command that works with an examiner of the cluster.
func examining(c *command.Connection, do func(*cobra.Command, *health.Examiner, []string) error) func(*cobra.Command, []string) error {
	return c.Run(func(cmd *cobra.Command, cl *command.Cluster, args []string) error {
		e := health.NewExaminer(cl.Client, health.DefaultTimeout)
		defer e.Close()
		e.CheckOnly = command.DryRun(cmd)
		if e.CheckOnly {
			if err := cl.May(cmd, kmsg.ACLOperationAlterConfigs); err != nil {
				return err
			}
		}
		return do(cmd, e, args)
	})
}

// codeAndSubject reads the arguments CODE [SUBJECT].
func codeAndSubject(args []string) (code finding.Code, subject string) {
	if len(args) > 1 {
		subject = args[1]
	}
	return finding.Code(args[0]), subject
}

func completeCodes(_ *cobra.Command, args []string, word string) (codes []string, _ cobra.ShellCompDirective) {
	for _, kind := range finding.Catalogue() {
		if len(args) == 0 && strings.HasPrefix(string(kind.Code), word) {
			codes = append(codes, string(kind.Code))
		}
	}
	return codes, cobra.ShellCompDirectiveNoFileComp
}

func muteCommand() *cobra.Command {
	var (
		c     command.Connection
		lasts string
	)
	cmd := &cobra.Command{
		Use:   "mute CODE [SUBJECT] --for DURATION",
		Short: "Keep a finding out of alerts and exit codes for a time",
		Long: `Mute keeps the findings of a code out of alerts and exit codes. They stay in all lists, marked as muted. A subject narrows the
mute to that subject and to those below it: topic/orders covers topic/orders/partition/3. A final * matches any ending.

A mute lasts 30 days at most. It ends early when its findings get worse, or when another subject gets one. A mute that is set before
any finding, as for planned work, covers all matching findings that appear. Muting needs AlterConfigs on the cluster.

Findings about groups can also be muted with --for forever, as for batch consumers. Only unmute ends such a mute.`,
		Example: `  millrace cluster mute node.down node/3 --for 4h
  millrace cluster mute group.behind group/billing --for 2d
  millrace cluster mute group.behind 'group/nightly-*' --for forever`,
		Args:              command.Arguments(1, 2, "a code, and maybe a subject"),
		ValidArgsFunction: completeCodes,
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	cmd.Flags().StringVar(&lasts, "for", "", "how long the mute lasts: a `DURATION` such as 30m, 4h or 2d, or forever")
	cmd.RegisterFlagCompletionFunc("for", cobra.NoFileCompletions)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		code, subject := codeAndSubject(args)
		duration, err := parseMuteTime(lasts)
		if err != nil {
			return err
		}
		if !code.Known() {
			return command.Usagef("%q is not the code of a finding; `%s cluster status` shows the code of each", code, command.Called(cmd))
		}
		if duration == finding.MuteForever && !code.AboutGroups() {
			return command.Usagef("--for forever is only for findings about groups; %s can be muted for at most 30d", code)
		}
		return examining(&c, func(cmd *cobra.Command, e *health.Examiner, args []string) error {
			covered, err := e.Mute(cmd.Context(), code, subject, duration)
			if err != nil {
				return err
			}
			covers := "There is no such finding now; the mute covers those that come."
			if n := subjectsOf(covered); n > 0 && duration == finding.MuteForever {
				covers = fmt.Sprintf("It covers %s, and those that come.", command.Plural(n, "finding"))
			} else if n > 0 {
				covers = fmt.Sprintf("It covers %s, and ends early if that gets worse.", command.Plural(n, "finding"))
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s %s until %s. %s\n", command.Did(cmd, "Muted", "Would mute"),
				strings.Join(args, " "), muteEnd(cmd.OutOrStdout(), time.Now().Add(duration)), covers)
			return nil
		})(cmd, args)
	}
	return cmd
}

// muteEnd completes "muted until".
func muteEnd(w io.Writer, until time.Time) string {
	if finding.Permanent(until) {
		return "unmuted"
	}
	return Clock(new(until.Local()))
}

func subjectsOf(list []finding.Finding) (n int64) {
	for _, f := range list {
		n += int64(f.Count)
	}
	return n
}

func parseMuteTime(text string) (time.Duration, error) {
	if text == "" {
		return 0, command.Usagef("a mute needs an end: give --for, such as --for 4h")
	}
	if text == "forever" {
		return finding.MuteForever, nil
	}
	duration, ok := amount.ParseDuration(text)
	if !ok || duration <= 0 || duration > finding.MuteLongest {
		return 0, command.Usagef("--for is %q; it is a time such as 30m, 4h or 2d, and at most 30d", text)
	}
	return duration, nil
}

func unmuteCommand() *cobra.Command {
	var c command.Connection
	cmd := &cobra.Command{
		Use:               "unmute CODE [SUBJECT]",
		Short:             "End a mute",
		Long:              "Unmute ends the mute that was set with this code and this subject. `millrace cluster status` lists the mutes.",
		Example:           `  millrace cluster unmute node.down node/3`,
		Args:              command.Arguments(1, 2, "a code, and maybe a subject"),
		ValidArgsFunction: completeCodes,
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	cmd.RunE = examining(&c, func(cmd *cobra.Command, e *health.Examiner, args []string) error {
		code, subject := codeAndSubject(args)
		if err := e.Unmute(cmd.Context(), code, subject); err != nil {
			return err
		}
		fmt.Fprintf(cmd.OutOrStdout(), "%s the mute of %s.\n", command.Did(cmd, "Ended", "Would end"), strings.Join(args, " "))
		return nil
	})
	return cmd
}

func forgetCommand() *cobra.Command {
	var c command.Connection
	cmd := &cobra.Command{
		Use:   "forget SERVICE",
		Short: "Stop expecting reports from a decommissioned service",
		Long: `A cluster remembers each backup, mirror, Connect cluster, registry, REST proxy and console that has reported to it, and raises
service.silent when one stops. Forget removes a service from that list, which ` + "`millrace cluster status`" + ` shows. A service that
still runs enters the list again with its next report. Forgetting needs AlterConfigs on the cluster.`,
		Example: `  millrace cluster forget registry/_schemas`,
		Args:    command.Arguments(1, 1, "the name of a service"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return command.Complete(cmd, &c, word, serviceNames), cobra.ShellCompDirectiveNoFileComp
		},
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	cmd.RunE = examining(&c, func(cmd *cobra.Command, e *health.Examiner, args []string) error {
		if args[0] == "" {
			return command.Usagef("the name of the service is empty")
		}
		if err := e.Forget(cmd.Context(), args[0]); err != nil {
			return err
		}
		fmt.Fprintf(cmd.OutOrStdout(), "%s the service %s.\n", command.Did(cmd, "Forgot", "Would forget"), args[0])
		return nil
	})
	return cmd
}

func serviceNames(ctx context.Context, cl *command.Cluster) (names []string) {
	report, err := health.Check(ctx, cl.Client)
	if err != nil {
		return nil
	}
	for _, s := range report.Services {
		names = append(names, s.Name)
	}
	return names
}
