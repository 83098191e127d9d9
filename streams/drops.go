package streams

// reason says why a record was dropped.
type reason int

const (
	tooLate reason = iota
	nullKey
	nullValue
	skipped      // by OnError
	deadLettered // by OnError
	reasons
)

func (r reason) String() string {
	return [reasons]string{"late", "null_key", "null_value", "skipped", "dead_letter"}[r]
}

// drops counts the records that were dropped for one reason since the last commit, and describes the first.
type drops struct {
	count  int64
	source Source
	cause  error
}

// dropNull drops a record that lacks its key or else its value.
func (t *Task) dropNull(noKey bool) error {
	if noKey {
		return t.drop(nullKey)
	}
	return t.drop(nullValue)
}

// drop notes that an operator leaves out the current record. It returns nil, for the operator to return.
func (t *Task) drop(why reason) error {
	t.noteDrop(why, t.failure(Processing, nil))
	return nil
}

// noteDrop counts a drop, and copies the record to Config.Dropped, once however many windows or operators drop it.
func (t *Task) noteDrop(why reason, f Failure) {
	d, source := &t.dropped[why], Source{f.Topic, f.Partition, f.Offset}
	if d.count == 0 {
		d.source, d.cause = source, f.Err
	}
	d.count++
	if t.env.dropped != "" && why != deadLettered && (source != t.lastDropped || source.Offset < 0) {
		t.lastDropped = source
		t.env.emit(setAside(t.env.dropped, f, Header{errorHeaders + "reason", []byte(why.String())}))
	}
}

// reportDrops adds the drops of a task to the metrics and the log. Workers call it after a commit, so repeated work counts once.
func (a *App) reportDrops(t *Task) {
	for why := range reasons {
		d := t.dropped[why]
		if d.count == 0 {
			continue
		}
		t.dropped[why] = drops{}
		attributes := []any{"reason", why.String(), "count", d.count, "total", a.counts.dropped[why].Add(d.count),
			"topic", d.source.Topic, "partition", d.source.Partition, "offset", d.source.Offset}
		if d.cause != nil {
			attributes = append(attributes, "cause", d.cause)
		}
		// Verdict: harmless: The application's own windows, grace periods and joins define which records count, as in Kafka Streams.
		a.warn(why.String()+" "+d.source.Topic, "streams: dropped records", attributes...)
	}
}
