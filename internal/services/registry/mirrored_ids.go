package registry

import (
	"context"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/services/registry/state"
)

// mirroredIDsTimeout bounds the wait for the latest records of a mirror. After it, a lookup is answered from memory, as in any outage.
const mirroredIDsTimeout = time.Second

// checkMirroredID refuses a lookup by id if the request names the subject of a topic in which a mirror has stored records whose id stands for
// another schema than v. Without that check, a consumer would decode them into wrong values.
func (r *Registry) checkMirroredID(c *call, v *state.Version) error {
	subject := state.Normal(c.URL.Query().Get("subject"))
	_, name := state.Split(subject)
	topic, ofTopic := strings.CutSuffix(name, "-value")
	if !ofTopic {
		topic, ofTopic = strings.CutSuffix(name, "-key")
	}
	if !ofTopic {
		return nil
	}
	s := c.s
	if v.Subject != subject { // the mirror may have stored the id just before it copied the record
		ctx, cancel := context.WithTimeout(c.ctx, mirroredIDsTimeout)
		defer cancel()
		if r.log.catchUp(ctx) == nil {
			s = r.now()
		}
	}
	if s.Misreads(topic, v) {
		return errMirroredID.with("A mirror has copied records into the topic %s in which the schema id %d stands for another schema than in "+
			"this registry. Read the topic with the schema registry of the mirror's source", topic, v.ID)
	}
	return nil
}
