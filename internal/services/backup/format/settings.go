package format

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// Settings is what a cluster has besides records and offsets. It is stored as JSON.
type Settings struct {
	Cluster map[string]string            `json:"cluster,omitempty"` // the dynamic defaults of all brokers
	Topics  map[string]TopicSettings     `json:"topics,omitempty"`
	Groups  map[string]map[string]string `json:"groups,omitempty"`
	ACLs    []ACL                        `json:"acls,omitempty"`
	Quotas  []Quota                      `json:"quotas,omitempty"`
	Users   []User                       `json:"users,omitempty"`
	Letters map[string][]Letter          `json:"letters,omitempty"` // by share group
	Writer  Writer                       `json:"writer,omitzero"`
}

// Writer is the state that the next run of the backup needs from this one, in addition to the state in the restore point. It is zero in
// settings that were written by releases without this field.
type Writer struct {
	Identity Identity  `json:"identity"` // a copy of backup.json, in case that object is lost
	Started  time.Time `json:"started"`  // if two writers collide, the one that started later exits

	Topics  []string `json:"topics,omitempty"` // the patterns of --topics
	Exclude []string `json:"exclude,omitempty"`
	Dropped []string `json:"dropped,omitempty"` // the topics that earlier points have, and that these patterns leave out
	Thin    Thin     `json:"thin,omitzero"`
	Missed  string   `json:"missed,omitempty"` // where and when records were last missed

	// Keep is the value of --keep if Thin.For is longer, and otherwise 0. In that case Point.Keep holds Thin.For instead of --keep, because
	// releases without --thin expire points by Point.Keep.
	Keep time.Duration `json:"keepNs,omitempty"`
	// Proves says that --prove is enabled, with an interval of at most --keep. Expiry then never deletes the last restore point that was read
	// in full, nor any later one.
	Proves bool `json:"proves,omitempty"`
}

// Thin is the option --thin: after --keep has passed, the last restore point of each period of length Every is kept for the time For. The zero
// value leaves the thinned points as they are.
type Thin struct {
	Every time.Duration `json:"everyNs"`
	For   time.Duration `json:"forNs"`
}

// LeftOut says which topics of the source the points lack, or returns "".
func (w Writer) LeftOut() string {
	var flags []string
	if len(w.Topics) > 0 && !slices.Contains(w.Topics, ".*") {
		flags = append(flags, "--topics "+strings.Join(w.Topics, ","))
	}
	if len(w.Exclude) > 0 {
		flags = append(flags, "--exclude "+strings.Join(w.Exclude, ","))
	}
	if len(flags) == 0 {
		return ""
	}
	text := "the backup was written with " + strings.Join(flags, " ")
	if len(w.Dropped) > 0 {
		text += "; only earlier points have " + kafka.SomeOf(w.Dropped)
	}
	return text
}

// TopicSettings are the settings of a topic.
type TopicSettings struct {
	Replicas int               `json:"replicas"`
	Configs  map[string]string `json:"configs,omitempty"` // set on the topic
	// Inherited has the values that come from the source's brokers, and the defaults that decide which records a topic keeps.
	Inherited map[string]string `json:"inherited,omitempty"`
}

// Value returns the value that a key had at the source, or "".
func (t TopicSettings) Value(key string) string {
	if value, ok := t.Configs[key]; ok {
		return value
	}
	return t.Inherited[key]
}

// ACL is an access rule, with the numbers of Kafka's protocol.
type ACL struct {
	ResourceType int8   `json:"resourceType"`
	ResourceName string `json:"resourceName"`
	PatternType  int8   `json:"patternType"`
	Principal    string `json:"principal"`
	Host         string `json:"host"`
	Operation    int8   `json:"operation"`
	Permission   int8   `json:"permission"`
	// Active marks an allow for a network that was in force. Without it, as in the backups of 0.10.0, such an ACL is restored as inactive.
	Active bool `json:"active,omitempty"`
}

// Letter is an unhandled dead letter from the cluster's internal topic. It has none of its record's bytes.
type Letter struct {
	Topic      string        `json:"topic"`
	TopicID    kafka.TopicID `json:"topicId"`
	Partition  int32         `json:"partition"`
	Offset     int64         `json:"offset"`
	WrittenMs  int64         `json:"writtenMs"`
	Deliveries int16         `json:"deliveries"`
	Rejected   bool          `json:"rejected,omitempty"`
}

// Quota has the quotas of one entity.
type Quota struct {
	Entity map[string]*string `json:"entity"` // names by type; nil is the type's default
	Values map[string]float64 `json:"values"`
}

// User is the SCRAM credential of a user for one mechanism.
type User struct {
	Name       string `json:"name"`
	Mechanism  int8   `json:"mechanism"`
	Iterations int32  `json:"iterations"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"storedKey"`
	ServerKey  []byte `json:"serverKey"`
}

// SettingsKey returns the key of encoded settings that are written for a point.
func SettingsKey(point int64, encoded []byte) string {
	return fmt.Sprintf("%s%020d-%x", SettingsFolder, point, sha256.Sum256(encoded))
}

// substitutesMax is how many other objects are tried in place of lost settings.
const substitutesMax = 8

// Settings reads the settings of a point. If their object is lost, one with the same content takes its place.
func (b *Backup) Settings(ctx context.Context, p *Point) (*Settings, error) {
	s, loss, err := b.SettingsNear(ctx, p)
	if err = cmp.Or(err, loss); err != nil {
		return nil, err
	}
	return s, nil
}

// SettingsNear is Settings, but returns the loss apart from other errors. The settings are then those of the nearest point that has
// whole ones, or nil.
func (b *Backup) SettingsNear(ctx context.Context, p *Point) (_ *Settings, loss, _ error) {
	s, loss := b.readSettings(ctx, p.Settings)
	if !Unavailable(loss) {
		return s, nil, loss
	}
	s, key, err := b.nearestSettings(ctx, p.Number, sumOf(p.Settings.Key))
	if s != nil && sumOf(key) == sumOf(p.Settings.Key) {
		return s, nil, nil
	}
	return s, loss, err
}

// Twin returns the key of the object with the same content that takes the place of a point's unavailable settings, or "".
func (b *Backup) Twin(ctx context.Context, p *Point) (string, error) {
	if _, err := b.readSettings(ctx, p.Settings); !Unavailable(err) {
		return "", err
	}
	_, key, err := b.nearestSettings(ctx, p.Number, sumOf(p.Settings.Key))
	if sumOf(key) != sumOf(p.Settings.Key) {
		key = ""
	}
	return key, err
}

// sumOf returns the end of a key of settings, from the dash on.
func sumOf(key string) string { return key[max(strings.LastIndexByte(key, '-'), 0):] }

// nearestSettings returns whole settings with a sum, or else those that were written nearest to a point, or nil.
func (b *Backup) nearestSettings(ctx context.Context, point int64, sum string) (_ *Settings, key string, _ error) {
	all, err := Originals(ctx, b.Store, SettingsFolder)
	if err != nil {
		return nil, "", err
	}
	distance := func(o store.Object) int64 {
		if sumOf(o.Key) == sum {
			return -1
		}
		return max(NumberOf(o.Key)-point, point-NumberOf(o.Key))
	}
	slices.Reverse(all) // a lifecycle rule has archived the newest twin last
	slices.SortStableFunc(all, func(x, y store.Object) int { return cmp.Compare(distance(x), distance(y)) })
	for _, o := range all[:min(len(all), substitutesMax)] {
		if s, err := b.readSettings(ctx, o.Ref); !Unavailable(err) {
			return s, o.Key, err
		}
	}
	return nil, "", nil
}

func (b *Backup) readSettings(ctx context.Context, ref store.Ref) (*Settings, error) {
	var s Settings
	_, err := Read(ctx, b.Store, ref, 0, partBytesMax, func(data []byte) error {
		if SettingsKey(NumberOf(ref.Key), data) != ref.Key {
			return damaged("it has a wrong checksum")
		}
		if err := json.Unmarshal(data, &s); err != nil {
			return damaged(err.Error())
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &s, nil
}
