package manpage

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestPages(t *testing.T) {
	run := func(*cobra.Command, []string) {}
	create := &cobra.Command{
		Use: "create NAME", Short: "Make a topic", Run: run,
		Long:    "Create makes a topic…\n.properties files set C:\\x.\n\nSuch as:\n  a   one\n\tb   two",
		Example: "  mill topic create --set 'a=b'",
	}
	create.Flags().IntP("partitions", "p", 6, "how many, as a `NUMBER`")
	create.Flags().Bool("wait", false, "wait for leaders")
	create.Flags().Bool("secret", false, "")
	create.Flags().MarkHidden("secret")
	topic := &cobra.Command{Use: "topic", Short: "Work with topics"}
	topic.PersistentFlags().String("server", "", "the cluster")
	topic.AddCommand(create)
	root := &cobra.Command{Use: "mill", Short: "A log", Version: "v1.4.0"}
	root.AddGroup(&cobra.Group{ID: "kafka", Title: "Kafka's tools:"})
	root.AddCommand(topic, &cobra.Command{Use: "man", Hidden: true, Run: run},
		&cobra.Command{Use: "kafka-acls", Short: "Change rules", GroupID: "kafka", DisableFlagParsing: true, Run: run})

	pages := maps.Collect(Pages(root, "2026-03-04"))
	if got := slices.Sorted(maps.Keys(pages)); !slices.Equal(got, []string{"mill-topic-create.1", "mill-topic.1", "mill.1"}) {
		t.Fatalf("the pages are %v", got)
	}
	if got := pages["mill-topic-create.1"]; got != createPage {
		t.Errorf("got\n%s\nwant\n%s", got, createPage)
	}
	if got := pages["mill.1"]; !strings.HasSuffix(got, rootCommands) {
		t.Errorf("got\n%s\nwant at its end\n%s", got, rootCommands)
	}
}

const rootCommands = `.SH COMMANDS
.TP
\fBmill\-topic\fR(1)
Work with topics
.SS Kafka\(aqs tools
.TP
\fBmill kafka\-acls\fR
Change rules
`

const createPage = `.TH MILL-TOPIC-CREATE 1 "2026-03-04" "mill v1.4.0"
.nh
.ad l
.SH NAME
mill\-topic\-create \- Make a topic
.SH SYNOPSIS
\fBmill topic create\fR NAME [flags]
.SH DESCRIPTION
Create makes a topic\[u2026]
\&.properties files set C:\ex.
.PP
Such as:
.nf
  a   one
	b   two
.fi
.SH OPTIONS
.TP
\fB\-p\fR, \fB\-\-partitions\fR \fINUMBER\fR
how many, as a NUMBER (default 6)
.TP
\fB\-\-wait\fR
wait for leaders
.TP
\fB\-\-server\fR \fIstring\fR
the cluster
.SH EXAMPLES
.nf
  mill topic create \-\-set \(aqa=b\(aq
.fi
.SH SEE ALSO
\fBmill\-topic\fR(1)
`
