package objstore

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// Inspection finds the settings of a bucket that affect backups. In a directory, it finds nothing.
type Inspection struct {
	Store Store
	// ExpiringRules has the ids of the lifecycle rules that can delete or archive the objects.
	ExpiringRules []string
	// Unchecked describes the rules whose effect is unknown.
	Unchecked []string
	// KeepsVersions says that a deletion only hides an object.
	KeepsVersions bool
	// Encryption is that of the last sample, as the store reports it.
	Encryption string
}

// Put writes an object, and looks at the header of the answer.
func (in *Inspection) Put(ctx context.Context, key string, data []byte) error {
	b, ok := in.Store.(*bucket)
	if !ok {
		return PutBytes(ctx, in.Store, key, data)
	}
	header, err := b.put(ctx, key, int64(len(data)), func() io.Reader { return bytes.NewReader(data) })
	if err == nil {
		version := header.Get("X-Amz-Version-Id")
		in.KeepsVersions = version != "" && version != "null"
		in.noteExpiry(header)
	}
	return err
}

// Sample looks at the header of an existing object, because a rule can apply only to some folders or sizes.
func (in *Inspection) Sample(ctx context.Context, key string) error {
	body, err := in.Store.Get(ctx, key, 0, 1)
	if err != nil {
		return err
	}
	if o, ok := body.(*objectReader); ok {
		in.noteExpiry(o.header)
		in.Encryption = strings.TrimSpace(o.header.Get(encrypt.SseGenericHeader) + " " + o.header.Get(encrypt.SseKmsKeyID))
	}
	return body.Close()
}

var ruleID = regexp.MustCompile(`rule-id="([^"]*)"`)

// noteExpiry needs no right to read the rules. Stores report only deletions this way, and not all of them do.
func (in *Inspection) noteExpiry(h http.Header) {
	expiry := h.Get("X-Amz-Expiration")
	if !strings.Contains(expiry, "expiry-date") && h.Get("X-Goog-Expiration") == "" {
		return
	}
	id := ""
	if m := ruleID.FindStringSubmatch(expiry); m != nil {
		decoded, _ := url.PathUnescape(m[1]) // AWS encodes it, and others don't
		id = cmp.Or(decoded, m[1])
	}
	in.addRule(id)
}

func (in *Inspection) addRule(id string) {
	if id = cmp.Or(id, "(no id)"); !slices.Contains(in.ExpiringRules, id) {
		in.ExpiringRules = append(in.ExpiringRules, id)
	}
}

// lifecycleRule has the fields that matter here. The library's type keeps only the last transition.
type lifecycleRule struct {
	ID, Status, Prefix string
	FilterPrefix       string   `xml:"Filter>Prefix"`
	AndPrefix          string   `xml:"Filter>And>Prefix"`
	Tags               []string `xml:"Filter>Tag>Key"`
	AndTags            []string `xml:"Filter>And>Tag>Key"`
	Days               int      `xml:"Expiration>Days"`
	Date               string   `xml:"Expiration>Date"`
	Classes            []string `xml:"Transition>StorageClass"`
}

// ReadRules checks the bucket's lifecycle rules for a folder. vtop does not need the right to read them.
func (in *Inspection) ReadRules(ctx context.Context, folder string) error {
	b, ok := in.Store.(*bucket)
	if !ok {
		return nil
	}
	rules, err := b.lifecycleRules(ctx)
	ours := b.prefix + folder + "/"
	for _, rule := range rules {
		prefix := cmp.Or(rule.Prefix, rule.FilterPrefix, rule.AndPrefix)
		overlaps := strings.HasPrefix(ours, prefix) || strings.HasPrefix(prefix, ours)
		if rule.Status != "Disabled" && overlaps && cmp.Or(slices.Concat(rule.Tags, rule.AndTags)...) == "" {
			in.checkRule(rule)
		}
	}
	return err
}

func (in *Inspection) checkRule(rule lifecycleRule) {
	doubt := ""
	if rule.Status != "Enabled" {
		doubt = "a lifecycle rule that is not in the format of S3. Look at the rules yourself"
	} else if rule.Days > 0 || rule.Date != "" && !strings.HasPrefix(rule.Date, "0001-") {
		in.addRule(rule.ID)
	}
	for _, class := range rule.Classes {
		switch class {
		case "GLACIER", "DEEP_ARCHIVE":
			in.addRule(rule.ID)
		case "STANDARD", "STANDARD_IA", "ONEZONE_IA", "GLACIER_IR":
		default:
			doubt = fmt.Sprintf("whether objects stay readable in the class %q, to which the lifecycle rule %q moves them",
				class, rule.ID)
		}
	}
	if doubt != "" && !slices.Contains(in.Unchecked, doubt) {
		in.Unchecked = append(in.Unchecked, doubt)
	}
}

func (b *bucket) lifecycleRules(ctx context.Context) ([]lifecycleRule, error) {
	var config struct {
		Rules []lifecycleRule `xml:"Rule"`
	}
	err := b.newCall(ctx, verbRead, "?lifecycle").do(func(x *exchange) error {
		_, err := x.client.GetBucketLifecycle(x.ctx, b.bucket)
		switch a := x.answer; {
		case a.refusal != nil && a.refusal.Code == "NoSuchLifecycleConfiguration":
			return nil
		case a.foreign: // some stores and proxies don't know the request
			return permanentError{fmt.Errorf("%s answered HTTP %d without any rules", x.host, a.status)}
		case a.status != http.StatusOK || a.refusal != nil:
			return err
		}
		if err := xmlDecoder(x.answer.body).Decode(&config); err != nil {
			return permanentError{err}
		}
		return nil
	})
	return config.Rules, err
}
