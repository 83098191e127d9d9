package format

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
)

// Settings is what a cluster has beside records and offsets. It is stored as JSON.
type Settings struct {
	Cluster map[string]string            `json:"cluster,omitempty"` // the dynamic defaults of all brokers
	Topics  map[string]TopicSettings     `json:"topics,omitempty"`
	Groups  map[string]map[string]string `json:"groups,omitempty"`
	ACLs    []ACL                        `json:"acls,omitempty"`
	Quotas  []Quota                      `json:"quotas,omitempty"`
	Users   []User                       `json:"users,omitempty"`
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

// Settings reads the settings of a point.
func (b *Backup) Settings(ctx context.Context, p *Point) (*Settings, error) {
	data, err := b.Store.Get(ctx, p.Settings, 0, partBytesMax)
	if err != nil {
		return nil, err
	}
	if SettingsKey(NumberOf(p.Settings.Key), data) != p.Settings.Key {
		return nil, b.about(p.Settings.Key, damaged("it has a wrong checksum"))
	}
	var s Settings
	if err := json.Unmarshal(data, &s); err != nil {
		return nil, b.about(p.Settings.Key, damaged(err.Error()))
	}
	return &s, nil
}
