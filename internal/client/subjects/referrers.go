package subjects

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// ReferenceExists is the error code with which a registry refuses to delete a schema that another one references.
const ReferenceExists = 42206

// Referrer is a version of a subject whose schema references another schema.
type Referrer struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// Referrers returns the versions that reference a version of a subject. With an empty version, it returns those of other subjects that
// reference any version. It explains a refusal, so it leaves out what it cannot read.
func Referrers(subject, version string, get func(path string, out any) error) (all []Referrer) {
	versions := []string{version}
	if version == "" {
		var numbers []int
		_ = get(Path(subject)+"/versions", &numbers)
		versions = nil
		for _, n := range numbers {
			versions = append(versions, strconv.Itoa(n))
		}
	}
	for _, v := range versions {
		var ids []int
		_ = get(Path(subject)+"/versions/"+url.PathEscape(v)+"/referencedby", &ids)
		for _, id := range ids[:min(len(ids), maxReferrers)] {
			var uses []Referrer
			_ = get(fmt.Sprintf("/schemas/ids/%d/versions", id), &uses)
			for _, use := range uses {
				if (version != "" || use.Subject != subject) && !slices.Contains(all, use) {
					all = append(all, use)
				}
			}
		}
	}
	return all
}

// maxReferrers bounds the requests for one version, because a common type may have thousands of referrers.
const maxReferrers = 20

// Referenced returns the error that explains ReferenceExists.
func Referenced(by []Referrer) error {
	if len(by) == 0 {
		return errors.New("another schema references it, which is soft-deleted or which you may not see; delete that one first")
	}
	var names []string
	for _, r := range by {
		names = append(names, fmt.Sprintf("version %d of %s", r.Version, r.Subject))
	}
	return fmt.Errorf("it is referenced by %s; delete the schemas that reference it first", strings.Join(names, ", "))
}
