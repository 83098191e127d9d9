package backup

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/backup/serve"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

func serveCommand() *cobra.Command {
	var (
		when              moment
		q                 restore.Request
		listen, advertise string
	)
	cmd := &cobra.Command{
		Use:   "serve [LOCATION]",
		Short: "Serve a restore point as a read-only Kafka cluster",
		Long: `Serve lets consumers read a restore point without a restore. They must assign partitions manually, because they cannot join
groups. It has no TLS and no authentication, so every client that reaches the port can read all that it serves.`,
		Example: `  millrace backup serve --at -1h
  millrace backup serve s3://acme/prod --topics orders`,
	}
	when.flags(cmd)
	cmd.Flags().StringSliceVar(&q.Topics, "topics", nil, "the `TOPICS` to serve, as names or regular expressions (default: all)")
	cmd.Flags().BoolVar(&q.SkipDamaged, "skip-damaged", false, skipDamagedHelp)
	cmd.Flags().BoolVar(&q.WithErased, "with-erased", false, withErasedHelp)
	cmd.Flags().StringSliceVar(&q.Exclude, "exclude", nil, "`TOPICS` to leave out")
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:9192", "where clients connect, as `HOST:PORT`")
	cmd.Flags().StringVar(&advertise, "advertise", "", "the `HOST:PORT` at which clients reach it, if that differs")
	return onStore(cmd, func(s store.Store) error {
		g, err := readPoint(cmd, s, when, q)
		if err != nil {
			return err
		}
		missing, refusal := g.Damage(everyTopic)
		printMissing(cmd.OutOrStdout(), missing)
		printEach(cmd.OutOrStdout(), "note:", g.Notes)
		if refusal != nil {
			return refusal
		}
		point, view := g.Point, g.View
		l, err := net.Listen("tcp", listen)
		if err != nil {
			return fmt.Errorf("--listen: %w", err)
		}
		address, open := command.Reachable(l.Addr().String())
		if open && advertise == "" {
			l.Close()
			return command.Usagef("--listen %s names no host, so --advertise must", listen)
		}
		address = cmp.Or(advertise, address)
		failed := reportChanges(cmd.ErrOrStderr())
		server, err := serve.Start(view, l, address, failed)
		if err != nil {
			return err
		}
		defer server.Close()
		fmt.Fprintf(cmd.OutOrStdout(), "Serving %s of the %s point %s at %s, without a login.\n",
			count(len(view.Topics), "topic"), point.Kind, format.Stamp(point.Time), address)
		g.FollowErasures(cmd.Context(), erasuresInterval, failed)
		<-cmd.Context().Done()
		return nil
	})
}

// erasuresInterval is how soon a served point loses the values of a new erasure.
const erasuresInterval = 10 * time.Second

func everyTopic(string) bool { return true }

// readPoint chooses the restore point for the requested time and reads it, as a restore would.
func readPoint(cmd *cobra.Command, s store.Store, when moment, q restore.Request) (*restore.Reading, error) {
	at, accept, err := when.read(cmd, time.Now())
	if err != nil {
		return nil, err
	}
	b, err := format.Open(cmd.Context(), s)
	if err != nil {
		return nil, err
	}
	q.At, q.Accept = at, accept
	point, notes, err := restore.Choose(cmd.Context(), b, q)
	if err != nil {
		return nil, err
	}
	line := command.NewProgress(cmd.ErrOrStderr())
	defer line.End()
	g, err := restore.Read(cmd.Context(), b, point, q, counting(line, restore.StepIndex))
	if err != nil {
		return nil, err
	}
	g.Notes = append(notes, g.Notes...)
	return g, nil
}

// reportChanges prints each error that differs from the one before. Clients retry, and would repeat it.
func reportChanges(w io.Writer) func(error) {
	var mu sync.Mutex
	var last string
	return func(err error) {
		mu.Lock()
		defer mu.Unlock()
		if text := err.Error(); text != last {
			last = text
			fmt.Fprintln(w, "millrace:", text)
		}
	}
}
