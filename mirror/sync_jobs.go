package mirror

import (
	"context"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Beside copying records, a flow has periodic jobs, such as replicating topic configurations and ACLs. This file runs each in a goroutine
// of its own, and retries it after an error. It logs a failure once, and again when the job recovers.

// job is a periodic task of a flow, other than copying records.
type job struct {
	failed, recovered string // the log messages for a failure and for the recovery
	seconds           int    // the interval
	do                func(context.Context) error
}

func syncJob(what string, seconds int, do func(context.Context) error) job {
	return job{what + " are not in step; each round tries again", what + " are in step again", seconds, do}
}

// pingSeconds is how often a flow checks whether its source is reachable. Without that check, the consumer would retry silently.
const pingSeconds = 10

// retrySeconds bounds the pause after a failed job.
const retrySeconds = 30

// maintain runs the jobs that every flow has, and the given ones, until ctx ends.
func (s *session) maintain(ctx context.Context, more ...job) {
	jobs := append(more, job{"the source cannot be reached; the flow waits for it", "the source can be reached again", pingSeconds,
		s.source.client.Ping})
	jobs = append(jobs, job{"the target's schema registry cannot be told about the schema ids of copied records, and may decode them with others",
		"the target's schema registry knows the schema ids of copied records again", schemaIDsSeconds, s.newSchemaIDTeller().tellSubjects})
	for _, kind := range []struct {
		what    string
		enabled *connect.Key[bool]
		seconds *connect.Key[int]
		sync    settingsJob
	}{{"settings of topics", keySyncTopicConfigs, keyConfigsEvery, s.syncConfigs}, {"ACLs of topics", keySyncACLs, keyACLsEvery, s.syncACLs}} {
		if !kind.enabled.Get(s.config) {
			continue
		}
		store := s.openSyncState(settingsSyncTopic, s.String(), keySyncsReplicas)
		defer store.Close()
		jobs = append(jobs, syncJob(kind.what, kind.seconds.Get(s.config), func(ctx context.Context) error {
			_, err := kind.sync(ctx, store)
			return err
		}))
	}
	if s.provenance || keyOffsetIndex.Get(s.config) {
		jobs = append(jobs, syncJob("blocks of the offset index", pruneSeconds, s.pruneIndex),
			job{"the mirror's topics are compacted late, which slows its start and its commands",
				"the mirror's topics are compacted promptly", tuneSeconds, s.tuneStateTopics})
	}
	var running sync.WaitGroup
	for _, j := range jobs {
		running.Go(func() { s.repeat(ctx, j) })
	}
	running.Wait()
}

// repeat runs a job until ctx ends. It logs an error once, and again when it changes.
func (s *session) repeat(ctx context.Context, j job) {
	for logged := ""; ctx.Err() == nil; {
		began := time.Now()
		turn, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(s.config))
		err := j.do(turn)
		cancel()
		pause := time.Duration(j.seconds) * time.Second
		if err != nil && !isRefusal(err) {
			pause = min(pause, retrySeconds*time.Second)
		}
		switch {
		case ctx.Err() != nil:
		case err == nil && logged != "":
			s.log.Info(j.recovered)
			logged = ""
		case err != nil && err.Error() != logged:
			// Verdict: harmless.
			s.log.Warn(j.failed, "every", pause, "error", err)
			logged = err.Error()
		}
		_ = retry.Sleep(ctx, max(pause-time.Since(began), pause/10)) // the loop checks ctx
	}
}
