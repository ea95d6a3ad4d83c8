package objstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func signedRegion(r *http.Request) string {
	return strings.Split(r.Header.Get("Authorization"), "/")[2]
}

// These stores have their bucket in one region. The answers are those that S3 and MinIO document.
func likeAWS(region string) func(*http.Request) (*http.Response, error) {
	return func(r *http.Request) (*http.Response, error) {
		if signedRegion(r) == region {
			return nil, nil
		}
		return refuse(301, "PermanentRedirect", "use another endpoint", "X-Amz-Bucket-Region", region), nil
	}
}

func likeMinIO(region string) func(*http.Request) (*http.Response, error) {
	return func(r *http.Request) (*http.Response, error) {
		if signedRegion(r) == region {
			return nil, nil
		}
		return reply(400, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>"+region+"</Region></Error>"), nil
	}
}

func withoutHint(region string) func(*http.Request) (*http.Response, error) {
	return func(r *http.Request) (*http.Response, error) {
		if signedRegion(r) == region {
			return nil, nil
		}
		return refuse(403, "SignatureDoesNotMatch", "signed for "+signedRegion(r)), nil
	}
}

// reachable is a network in which only the hosts with a text can be reached.
func reachable(part string, otherwise error) func(*http.Request) (*http.Response, error) {
	return func(r *http.Request) (*http.Response, error) {
		if strings.Contains(r.URL.Host, part) {
			return nil, nil
		}
		return nil, otherwise
	}
}

func TestRouter_FindsTheBucket(t *testing.T) {
	const own, aws = "s3://backups?endpoint=https://s3.test", "backups.s3.%[1]s.amazonaws.com %[1]s"
	ireland, virginia := fmt.Sprintf(aws, "eu-west-1"), fmt.Sprintf(aws, "us-east-1")
	dual := func(host string) string { return strings.Replace(host, "s3.", "s3.dualstack.", 1) }
	for name, c := range map[string]struct {
		url       string
		variables []string
		store     func(*http.Request) (*http.Response, error)
		// want has the host and the region of each request, for two writes; or a part of the error.
		want []string
	}{
		"AWS_REGION": {"s3://backups", []string{"AWS_REGION", "eu-west-1"}, likeAWS("eu-west-1"), []string{ireland, ireland}},
		"AWS_DEFAULT_REGION": {own, []string{"AWS_DEFAULT_REGION", ` "eu-west-1"`}, withoutHint("eu-west-1"),
			[]string{"s3.test eu-west-1", "s3.test eu-west-1"}},
		"the URL wins": {"s3://backups?region=eu-west-1", []string{"AWS_REGION", "us-west-2"}, likeAWS("eu-west-1"),
			[]string{ireland, ireland}},
		"the endpoint names it": {"s3://backups?endpoint=s3.eu-west-1.amazonaws.com", []string{"AWS_REGION", "us-west-2"},
			likeAWS("eu-west-1"), []string{ireland, ireland}},
		"AWS names it":   {"s3://backups", nil, likeAWS("eu-west-1"), []string{virginia, ireland, ireland}},
		"MinIO names it": {own, nil, likeMinIO("home"), []string{"s3.test us-east-1", "s3.test home", "s3.test home"}},
		"an existing node at AWS": {"s3://backups", []string{"AWS_REGION", "eu-west-1"}, likeAWS("us-east-1"),
			[]string{ireland, virginia, virginia}},
		"an existing node behind a firewall": {"s3://backups", []string{"AWS_REGION", "eu-west-1"},
			reachable("us-east-1", syscall.ECONNREFUSED), []string{ireland, ireland, dual(virginia), dual(virginia)}},
		"an existing node behind a gateway": {own, []string{"AWS_REGION", "eu-west-1"},
			func(r *http.Request) (*http.Response, error) {
				if signedRegion(r) != "us-east-1" {
					return reply(403, page), nil
				}
				return nil, nil
			}, []string{"s3.test eu-west-1", "s3.test us-east-1", "s3.test us-east-1"}},
		"an existing node with another store": {own, []string{"AWS_REGION", "eu-west-1"}, withoutHint("us-east-1"),
			[]string{"s3.test eu-west-1", "s3.test us-east-1", "s3.test us-east-1"}},
		"no variable names an endpoint": {"s3://backups", []string{"AWS_ENDPOINT_URL", "https://s3.test"},
			reachable("s3.test", errors.New("no route")), []string{"no route. vtop ignores AWS_ENDPOINT_URL"}},
		"only IPv6": {"s3://backups?region=eu-west-1", nil, reachable("dualstack", syscall.ETIMEDOUT),
			[]string{ireland, ireland, dual(ireland), dual(ireland)}},
		"a wrong region in the URL": {"s3://backups?region=us-west-2", nil, likeAWS("eu-west-1"),
			[]string{"Set region=eu-west-1 in the store's URL"}},
		"no region works": {own, []string{"AWS_REGION", "eu-west-1"}, withoutHint("other"), []string{"signed for eu-west-1"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, n := inMemory(t, c.url, Options{Variable: variables(c.variables...)})
			var sent []string
			n.fault = func(r *http.Request) (*http.Response, error) {
				sent = append(sent, r.URL.Host+" "+signedRegion(r))
				return c.store(r)
			}
			err := errors.Join(put(t, s, "a", "x"), put(t, s, "b", "x"))
			if len(c.want) == 1 && !strings.Contains(fmt.Sprint(err), c.want[0]) ||
				len(c.want) > 1 && (err != nil || fmt.Sprint(sent) != fmt.Sprint(c.want)) {
				t.Errorf("%s: the requests %q give %v, want %q", name, sent, err, c.want)
			}
		})
	}
}

func TestRouter_ReturnsToThePlainNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, n := inMemory(t, "s3://backups?region=eu-west-1", Options{})
		var host string
		for _, c := range []struct{ reachable, want string }{{"dualstack", "dualstack"}, {"dualstack", "dualstack"},
			{"", "s3.eu-west-1"}} {
			n.fault = func(r *http.Request) (*http.Response, error) {
				host = r.URL.Host
				return reachable(c.reachable, syscall.ECONNRESET)(r)
			}
			if err := errors.Join(put(t, s, "a", "x"), put(t, s, "a", "x")); err != nil || !strings.Contains(host, c.want) {
				t.Errorf("the last request went to %s, want %s: %v", host, c.want, err)
			}
			time.Sleep(2 * dualStackTime)
		}
	})
}

// Each call ends before a connection to the plain name times out.
func TestRouter_ShortCallsReachTheOtherNamesToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, n := inMemory(t, "s3://backups", Options{Variable: variables("AWS_REGION", "eu-west-1")})
		n.fault = func(r *http.Request) (*http.Response, error) {
			if strings.Contains(r.URL.Host, "dualstack.us-east-1") {
				return nil, nil
			}
			<-r.Context().Done()
			return nil, r.Context().Err()
		}
		var err error
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			err = s.Delete(ctx, "a")
			cancel()
		}
		if err != nil {
			t.Error(err)
		}
	})
}

func TestRouter_ARequestOnAWrongGuessFollowsAnotherOne(t *testing.T) {
	s, n := inMemory(t, "s3://backups?endpoint=https://s3.test", Options{Variable: variables("AWS_REGION", "eu-west-1")})
	router := s.(*bucket).router
	n.fault = func(r *http.Request) (*http.Response, error) {
		router.confirm(router.another(target{region: defaultRegion})) // as a concurrent request does
		return withoutHint(defaultRegion)(r)
	}
	if _, err := list(t, s, "a"); err != nil {
		t.Error(err)
	}
}
