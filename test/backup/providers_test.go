//go:build cluster

package backup

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
)

// These tests have the behaviour of real buckets and their proxies, from a server in the test's process.

var slowDown = faultys3.Refuse(http.StatusServiceUnavailable, "SlowDown")

func startWithFaultyS3(t *testing.T, nodes int, flags ...string) (*harness.Cluster, *faultys3.Server, store) {
	s3 := faultys3.Start(t)
	c := harness.Start(t, harness.Options{Nodes: nodes, Flags: storeFlags(t, s3.URL, flags...)})
	return c, s3, openStore(t, s3.HealthyURL, 0)
}

// produceToAll writes some records to each range. Their timestamps count up from firstTime.
func produceToAll(c *harness.Cluster, topic string, ranges int32, each int64) {
	var records []*kgo.Record
	for index := range ranges {
		for i := range each {
			records = append(records, &kgo.Record{Topic: topic, Partition: index, Value: []byte("v"), Timestamp: timeOf(i)})
		}
	}
	must(0, client(c).ProduceSync(c.T.Context(), records...).FirstErr())
}

func TestProviders_AProxyWithoutABackendIsAnOutage(t *testing.T) {
	c, s3, s := startWithFaultyS3(t, 1)
	keys := privateFile(t, credentialsText(keySecret))
	outageFrom := func(pattern string) {
		s3.Inject(faultys3.From(pattern, 8*time.Second, faultys3.NoBackend, faultys3.None))
	}
	createTopic(c, "orders", 1)
	produce(c, "orders", "a")
	ctl(c, 0, "backup", "now")
	id := "/segments/" + s.lastPoint().Contents[0].ID.String()
	t.Run("restore", func(t *testing.T) {
		outageFrom("GET .*-slice")
		stdout, stderr, code := c.Nodes[0].Ctl("restore", "--topic", "orders", "--as", "copy")
		if code != 0 {
			t.Errorf("exit code %d: %s%s", code, stdout, stderr)
		}
	})
	s3.Inject(faultys3.None)
	t.Run("verify", func(t *testing.T) {
		ctl(c, 0, "backup", "now")
		for _, key := range s.keys("/segments/") {
			s.put(key, withLastByteChanged(s.bytes(key)))
		}
		points := s.points() // the outage hides the last one, and so the damage, from the first pass
		s3.Inject(faultys3.On("GET .*/points/.", faultys3.From("GET .*"+points[len(points)-1].Name(), 8*time.Second,
			faultys3.NoBackend, faultys3.None)))
		stdout, stderr, code := c.Nodes[0].Ctl("backup", "verify", "--deep", "--from", s3.URL, "--store-credentials", keys)
		if code != 3 {
			t.Errorf("exit code %d", code)
		}
		contains(t, stdout+stderr, "waiting for the store", "HTTP 404, but not as an S3 store does", "broken point")
	})
	s3.Inject(faultys3.None)
	t.Run("purge", func(t *testing.T) {
		ctl(c, 0, "topic", "delete", "orders")
		outageFrom("DELETE ")
		if contains(t, ctl(c, 0, "backup", "purge", "orders"), "purged 1 object"); len(s.keys(id)) > 0 {
			t.Errorf("the store still has %q", s.keys(id))
		}
	})
}

func TestProviders_APointUploadsEachSliceOnce(t *testing.T) {
	const ranges = 400 // each in a topic of its own, so that they share no pack
	c, s3, s := startWithFaultyS3(t, 3)
	ctl(c, 0, "backup", "now")
	var topics []string
	for i := range ranges {
		topics = append(topics, fmt.Sprint("orders", 100+i))
	}
	cl := client(c)
	created := must(kadm.NewClient(cl).CreateTopics(t.Context(), 1, 3, nil, topics...))
	must(0, created.Error())
	late := "PUT .*/" + vtop.TopicID(created[topics[390]].ID).String() + "/"
	for round, fault := range []faultys3.Fault{
		faultys3.Throttle(20, faultys3.None),
		faultys3.From(late, 4*time.Second, slowDown, faultys3.None),
		faultys3.From(late, 30*time.Second, faultys3.NoBackend, faultys3.None),
		faultys3.From("GET .*/points/.", time.Millisecond, faultys3.Cut(1000), faultys3.None),
	} {
		var records []*kgo.Record
		for _, topic := range topics {
			records = append(records, &kgo.Record{Topic: topic, Value: []byte("v")})
		}
		must(0, cl.ProduceSync(t.Context(), records...).FirstErr())
		var puts atomic.Int64
		s3.Inject(func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
			if fault(w, r, s3); r.Method == http.MethodPut {
				puts.Add(1)
			}
		})
		began := time.Now()
		ctl(c, 0, "backup", "now")
		t.Logf("fault %d: %d PUTs in %s", round, puts.Load(), time.Since(began).Round(100*time.Millisecond))
		if slices := len(s.keys("-slice")); slices != (round+1)*ranges {
			t.Fatalf("after fault %d, the store has %d slices, want %d", round, slices, (round+1)*ranges)
		}
	}
	createTopic(c, "small", 1)
	produce(c, "small", strings.Repeat("long", 1000))
	s3.Inject(faultys3.On("GET .*-slice", faultys3.Cut(100)))
	ctl(c, 0, "backup", "now")
	ctl(c, 0, "restore", "--topic", "small", "--as", "copy")
}

func TestProviders_ALockedBucketStillExpires(t *testing.T) {
	c, s3, s := startWithFaultyS3(t, 1, shortLives...)
	lock := &faultys3.Lock{Refusal: retained}
	s3.Inject(func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
		lock.Release(time.Now().Add(-6 * time.Second))
		lock.Serve(w, r, s3)
	})
	createTopic(c, "orders", 1)
	produce(c, "orders", "a")
	awaitPoint(c)
	ctl(c, 0, "topic", "delete", "orders")
	s.awaitKeys("/segments/", 0)
	contains(t, ctl(c, 0, "store", "status"), "expired points that stay")
	contains(t, ctl(c, 0, "store", "check"), "n1: ok", "not checked: the right to delete")
	if status := ctl(c, 0, "status"); strings.Contains(status, "not deleted") {
		t.Error(status)
	}
}

func TestProviders_TheCheckFindsExpiryWithoutTheRightToReadRules(t *testing.T) {
	c, s3, _ := startWithFaultyS3(t, 1)
	createTopic(c, "orders", 1)
	produce(c, "orders", "a")
	ctl(c, 0, "backup", "now")
	for expiring, code := range map[string]int{"PUT ": 1, ".*/segments/": 1, "nothing": 0} {
		announce := faultys3.On(expiring, func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
			w.Header().Set("X-Amz-Expiration", `expiry-date="Fri, 23 Dec 2033 00:00:00 GMT", rule-id="tidy%20up"`)
			s3.ServeHTTP(w, r)
		})
		s3.Inject(func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
			if r.URL.Query().Has("lifecycle") {
				denied(w, r, s3)
			} else {
				announce(w, r, s3)
			}
		})
		text := ctl(c, code, "store", "check")
		if contains(t, text, "not checked: lifecycle rules", "s3:GetLifecycleConfiguration"); code != 0 {
			contains(t, text, `rules ["tidy up"] delete`)
		}
	}
}

// The store demands a region, the keys of a profile, and an encryption header.
func TestProviders_UsualSettingsOfAWS(t *testing.T) {
	const key = "arn:aws:kms:eu-west-1:111122223333:key/1"
	s3 := faultys3.Start(t)
	s3.Inject(func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
		switch signature := r.Header.Get("Authorization"); {
		case !strings.Contains(signature, keyID+"/") || !strings.Contains(signature, "/eu-west-1/"):
			t.Errorf("a request has the signature %s", signature)
			denied(w, r, s3)
		case r.Method == http.MethodPut && r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id") != key:
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, "<Error><Code>AccessDenied</Code><Message>User: arn:aws:iam::111122223333:user/vtop is not "+
				"authorized to perform: s3:PutObject on resource: \"arn:aws:s3::%s\" with an explicit deny in a resource-based "+
				"policy</Message></Error>", r.URL.Path)
		default:
			s3.ServeHTTP(w, r)
		}
	})
	t.Setenv("AWS_REGION", "eu-west-1")
	t.Setenv("AWS_PROFILE", "backups")
	keys := privateFile(t, "[default]\naws_access_key_id = other\naws_secret_access_key = other\n"+
		strings.Replace(credentialsText(keySecret), "default", "backups", 1))
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", s3.URL, "--store-credentials", keys}})
	createTopic(c, "orders", 1)
	produce(c, "orders", "a")
	for _, text := range []string{ctl(c, 1, "store", "check"), ctl(c, 1, "backup", "now"), ctl(c, 0, "status")} {
		contains(t, text, "explicit deny in a resource-based policy", "set --store-encryption")
	}
	c.Nodes[0].Stop(limit)
	c.Nodes[0].Extra = []string{"--store-encryption", "aws:kms", "--store-kms-key", key}
	c.Nodes[0].Start()
	c.WaitReady()
	ctl(c, 0, "store", "check")
	ctl(c, 0, "backup", "now")
	ctl(c, 0, "drill", "restore", "--store-credentials", keys)
}

// The store counts the reads that overlap, so the test does not depend on the machine's speed.
func TestProviders_TieredRangesAreSearchedInParallel(t *testing.T) {
	const ranges, each = 48, 42
	c, s3, _ := startWithFaultyS3(t, 1)
	createTopic(c, "old", ranges, tiered("retention.ms=-1", "max.message.bytes=104857600")...)
	produceToAll(c, "old", ranges, each)
	for index := range ranges {
		ctl(c, 0, "seal", fmt.Sprint("old/", index))
	}
	ctl(c, 0, "backup", "now")
	for index := range ranges {
		c.Eventually(limit, "a tiered range", func() error {
			text := ctl(c, 0, "segment", "list", fmt.Sprint("old/", index))
			return unless(strings.Contains(text, "tiered"), text)
		})
	}
	ctl(c, 0, "topic", "consume", "old", "--group", "billing", "--num", "1")
	from := timeOf(each / 2)
	for name, search := range map[string]func() error{
		"kcat": func() error {
			values := kcat(c, "", "-C", "-t", "old", "-e", "-q", "-o", fmt.Sprint("s@", from.UnixMilli()))
			return unless(len(values) == ranges*each/2, fmt.Sprint(len(values), " records"))
		},
		"a reset of offsets": func() error {
			text := ctl(c, 0, "group", "offsets", "reset", "billing", "old", "--to", from.Format(time.RFC3339Nano), "--dry-run")
			return unless(strings.Count(text, fmt.Sprint(" ", each/2, " ")) >= ranges, text)
		},
	} {
		c.Nodes[0].Stop(limit) // empties the caches
		c.Nodes[0].Start()
		c.WaitInSync("old", limit)
		var running, overlaps atomic.Int32
		s3.Inject(faultys3.On("GET .*/segments/.", func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
			if n := running.Add(1); n > 32 {
				t.Errorf("%s: %d reads overlap", name, n)
			} else if n > 8 && strings.HasPrefix(r.Header.Get("Range"), "bytes=0-") {
				overlaps.Add(1)
			}
			time.Sleep(100 * time.Millisecond)
			running.Add(-1)
			s3.ServeHTTP(w, r)
		}))
		began := time.Now()
		if err := search(); err != nil || overlaps.Load() == 0 {
			t.Errorf("%s: %d reads of an index overlap with many others: %v", name, overlaps.Load(), err)
		}
		t.Logf("%s: %s", name, time.Since(began).Round(10*time.Millisecond))
	}
}

// The server returns the encryption headers of an object, as S3 does.
func TestProviders_TheCheckComparesEncryption(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, faultys3.Start(t).URL),
		NodeFlags: func(i int) []string { return []string{"--store-kms-key", fmt.Sprint("alias/", i/2)} }})
	contains(t, ctl(c, 1, "store", "check"), "n2: ok", `n3: its objects have the encryption "aws:kms alias/1"`)
}
