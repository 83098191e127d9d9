package serde

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
)

// Dial creates a schema registry client from the properties of Confluent's clients. It does not connect yet.
//
//	schema.registry.url                the addresses, which are tried in turn
//	schema.registry.ssl.truststore.*   the certificates to trust, in a store of any type that Kafka's clients read
//	schema.registry.ssl.keystore.*     the client's own certificate
//	basic.auth.user.info               NAME:PASSWORD; basic.auth.credentials.source may be URL, USER_INFO or SASL_INHERIT
//	bearer.auth.token                  a token to log in with instead
//	auto.register.schemas              false: schemas have to be registered already, as with LookUp
//	normalize.schemas                  true: as with Normalize
//	protobuf.index.counts.maps         whether producers count maps in the index of a nested message; unset, an ambiguous index is an error
//	key.subject.name.strategy,
//	value.subject.name.strategy        TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy, as with Subjects
//
// Keys of the Kafka client may stand beside them. Other keys of a registry's client are refused.
func Dial(properties map[string]string) (*Registry, error) {
	reached, err := service.Open(properties, "schema.registry")
	if err != nil {
		return nil, err
	}
	client, err := sr.NewClient(sr.HTTPClient(reached.Client), sr.UserAgent("millrace"), sr.URLs(reached.URLs...))
	if err != nil {
		return nil, err
	}
	r := With(client)
	register := true
	latest := false
	for _, set := range []struct {
		key string
		to  *bool
	}{{"auto.register.schemas", &register}, {"normalize.schemas", &r.normalize}, {"use.latest.version", &latest}} {
		if text := properties[set.key]; text != "" {
			if *set.to, err = config.ParseBool(text); err != nil {
				return nil, fmt.Errorf("%s: %w", set.key, err)
			}
		}
	}
	if latest {
		return nil, errors.New("use.latest.version is not supported: records are written with their own schema; auto.register.schemas=false makes sure that it is a registered one")
	}
	r.lookUp = !register
	if text := properties[protobuf.CountingKey]; text != "" {
		counts, err := config.ParseBool(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", protobuf.CountingKey, err)
		}
		r.counting = protobuf.SkipsMaps
		if counts {
			r.counting = protobuf.CountsMaps
		}
	}
	if r.keys, err = strategy(properties, "key.subject.name.strategy"); err == nil {
		r.values, err = strategy(properties, "value.subject.name.strategy")
	}
	return r, err
}

// strategy reads a subject name strategy, which Confluent's clients specify by the name of a Java class.
func strategy(properties map[string]string, key string) (Subject, error) {
	switch name := properties[key]; name[strings.LastIndexByte(name, '.')+1:] {
	case "", "TopicNameStrategy":
		return TopicName, nil
	case "RecordNameStrategy":
		return RecordName, nil
	case "TopicRecordNameStrategy":
		return TopicRecordName, nil
	default:
		return nil, fmt.Errorf("%s is %s; it is TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy", key, name)
	}
}
