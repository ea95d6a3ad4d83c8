package kafka

import (
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

// Providers list a user's groups in the token. Kafka accepts messages of 512 KiB, with either form of the exchange.
func TestLogin_AcceptsLargeTokens(t *testing.T) {
	c := newLoginCluster(t, nil)
	for _, size := range []int{30 << 10, 370 << 10} { // a third more in base64
		token, err := c.provider.Keypair.SignJWT(jwt.MapClaims{"iss": c.provider.Issuer(), "aud": c.provider.ClientID,
			"sub": "ann", "exp": time.Now().Add(time.Hour).Unix(), "groups": strings.Repeat("g", size)})
		mustSucceed(t, err)
		c.loggedIn(t, oauth.Auth{Token: token}.AsMechanism()).ask(t, fetchRequest(12, "t", 0, 0))

		bare, message := dial(t, c.nodes[0]), "n,,\x01auth=Bearer "+token+"\x01\x01"
		bare.ask(t, handshakeRequest(0, "OAUTHBEARER"))
		bare.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...))
		if _, err := io.ReadFull(bare.r, make([]byte, 4)); err != nil {
			t.Fatalf("a token of %d bytes without a request header: %v", len(token), err)
		}
		wantCode(t, "a fetch", fetched(bare.ask(t, fetchRequest(12, "t", 0, 0))).ErrorCode, nil)
	}
}
