//go:build unix

package up

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/connectors/file"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/mirror"
)

// upConfigTopic has the connectors of `up`.
const upConfigTopic = "connect-configs"

// upWorker are the settings of the worker of `up`: those of Kafka's own file for a start, on one node, with plain JSON.
var upWorker = map[string]string{
	"group.id":             "connect-cluster",
	"config.storage.topic": upConfigTopic, "config.storage.replication.factor": "1",
	"offset.storage.topic": "connect-offsets", "offset.storage.replication.factor": "1", "offset.storage.partitions": "5",
	"status.storage.topic": "connect-status", "status.storage.replication.factor": "1", "status.storage.partitions": "1",
	"key.converter":                    "org.apache.kafka.connect.json.JsonConverter",
	"key.converter.schemas.enable":     "false",
	"value.converter":                  "org.apache.kafka.connect.json.JsonConverter",
	"value.converter.schemas.enable":   "false",
	"offset.flush.interval.ms":         "10000",
	"scheduled.rebalance.max.delay.ms": "0",
}

// workerClient connects a client of the worker to this cluster, unless a connector overrides bootstrap.servers with another one. A client of
// another cluster never gets the worker's credentials, and neither does a client that has its own.
func (all *servicePorts) workerClient(properties map[string]string) ([]kgo.Opt, error) {
	var inside []kgo.Opt
	switch {
	case !slices.ContainsFunc(config.ParseList(properties["bootstrap.servers"]), all.isOwn):
	case all.security != nil && properties["sasl.jaas.config"] != "":
		properties = maps.Clone(properties)
		properties["security.protocol"] = "SASL_PLAINTEXT" // the transport has TLS
		properties["sasl.mechanism"] = cmp.Or(properties["sasl.mechanism"], "SCRAM-SHA-512")
		inside = all.transport()
	default:
		inside = all.clientOptions()
	}
	options, err := command.ConnectClient(properties)
	return append(options, inside...), err
}

// isOwn reports whether an entry of bootstrap.servers is a node of this process: by its own address, or by localhost.
func (all *servicePorts) isOwn(server string) bool {
	if _, address, hasProtocol := strings.Cut(server, "://"); hasProtocol {
		server = address
	}
	host, port, _ := net.SplitHostPort(server)
	local := host == "localhost" || net.ParseIP(host).IsLoopback()
	return slices.ContainsFunc(all.brokers, func(own string) bool { return own == server || local && strings.HasSuffix(own, ":"+port) })
}

// connectService returns the function that starts the Connect worker of `up`. File connectors are confined to the directories of
// --connect-files, and "none" disables them. Without that flag, a caller on this machine can make them open any file that the process can, so
// that they are easy to try.
func connectService(all *servicePorts, d *servicePort) func(context.Context) (hostedService, error) {
	return func(context.Context) (hostedService, error) {
		reached, err := url.Parse(d.URL())
		if err != nil {
			return nil, err
		}
		properties, err := upWorkerIn(all.brokers, all.files)
		if err != nil {
			return nil, err
		}
		properties["memory.budget.bytes"] = strconv.FormatInt(max(all.memory.Size(), 16<<20), 10)
		properties["view.state.bytes"] = strconv.FormatInt(max(2*all.memory.Size(), 16<<20), 10)
		mirrors := &mirror.Connectors{Client: command.ConnectClient, Log: all.log}
		w, err := worker.New(worker.Config{Properties: properties, Log: all.log, Address: reached.Host, Client: all.workerClient,
			Plugins: mirrors.Plugins(), Metrics: mirrors.Metrics, CrashFile: filepath.Join(all.dir, "connect-crashes.json"), Report: true,
			TypedJSON: true})
		if err != nil {
			return nil, err
		}
		if warning := openConnect(d.listener.Addr(), all.security, w); warning != "" {
			// Verdict: exception: A written address stays open, so that its callers keep working. Other machines get no files without
			// authentication.
			all.log.Warn(warning)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second) // not that of the first request, whose client may go away
		defer cancel()
		if err := w.Start(ctx); err != nil {
			w.Close()
			return nil, err
		}
		return w, nil
	}
}

// upWorkerOn returns the settings of a worker for these nodes.
func upWorkerOn(brokers []string) map[string]string {
	properties := maps.Clone(upWorker)
	properties["bootstrap.servers"] = strings.Join(brokers, ",")
	if len(brokers) > 1 { // the worker must survive the stop of a node
		for _, topic := range []string{"config", "offset", "status"} {
			properties[topic+".storage.replication.factor"] = "3"
		}
	}
	return properties
}

// upWorkerIn returns the settings of a worker whose connectors for files work in some directories.
func upWorkerIn(brokers, directories []string) (map[string]string, error) {
	properties := upWorkerOn(brokers)
	var all []string
	for _, directory := range directories {
		if directory != file.None {
			absolute, err := filepath.Abs(directory)
			if err != nil {
				return nil, err
			}
			directory = absolute
		}
		all = append(all, directory)
	}
	if len(all) > 0 {
		properties[file.Directories.Info().Name] = strings.Join(all, ",")
	}
	return properties, nil
}

// openConnect warns of a worker that other machines reach without a login; it is "" for others.
func openConnect(at net.Addr, by *nodeSecurity, w *worker.Worker) string {
	if address, tcp := at.(*net.TCPAddr); by != nil || tcp && address.IP.IsLoopback() {
		return ""
	}
	return fmt.Sprintf("other machines reach the connectors on %s without a login. By creating some they can %s. --secure adds logins, --connect %s keeps other machines out", at, w.Rights(), command.DefaultConnect)
}

// wakeConnect lets the worker in without a request if there are connectors to run.
func (d *servicePort) wakeConnect(options []kgo.Opt, log command.Logger) {
	client, err := transport.NewClient(options...)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	of := offsets.Partitions(upConfigTopic, 0)
	ends, failed := offsets.Leaders{Client: client}.List(ctx, of, kafka.TimestampLatest)
	client.Close()
	if ends[of[0]] == 0 && !errors.Is(failed[of[0]], kerr.LeaderNotAvailable) { // without a leader, the topic may have connectors
		return
	}
	if _, err := d.acquire(ctx); err != nil {
		// Verdict: harmless.
		log.Error("the Connect worker failed to start", "err", err)
		d.reportFailedStart(options, log)
		return
	}
	d.release(log)
}
