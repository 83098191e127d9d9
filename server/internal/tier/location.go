package tier

import (
	"net/url"
	"path"
	"path/filepath"
	"strings"
)

// Location names the place where these settings keep objects, without credentials. It is "" if object storage is off.
func (s Settings) Location() string {
	switch {
	case !s.Enabled:
		return ""
	case s.S3 == nil:
		dir, err := filepath.Abs(s.Directory)
		if err != nil {
			dir = s.Directory
		}
		return filepath.Join(dir, s.Prefix)
	}
	location := "s3://" + path.Join(s.S3.Bucket, s.Prefix)
	if u, err := url.Parse(s.S3.Endpoint); err == nil && u.Host != "" {
		location += " at " + strings.ToLower(u.Host)
	}
	return location
}
