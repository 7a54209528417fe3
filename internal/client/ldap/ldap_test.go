package ldap

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
	"github.com/stretchr/testify/require"
)

// normalized pins the results of NormalizeDN, from which the names of stored rows are derived.
var normalized = map[string]string{
	"UID=Ann , OU=People,DC=org": "uid=ann,ou=people,dc=org",
	`cn=MÜLLER\2C  Jo,dc=org`:    `cn=m\c3\bcller\, jo,dc=org`,
	"sn=b+cn=a,dc=org":           "cn=a+sn=b,dc=org",
	"ann":                        "",
	"cn=":                        "",
	"cn=#04847fffffff":           "",
}

func TestNormalizeDN(t *testing.T) {
	for dn, want := range normalized {
		require.Equal(t, want, NormalizeDN(dn), dn)
	}
}

func FuzzNames(f *testing.F) {
	for dn := range normalized {
		f.Add(dn)
	}
	f.Add("*)(uid=%d")
	f.Fuzz(func(t *testing.T, text string) {
		require.Equal(t, NormalizeDN(text) == "", FirstValue(text) == "")
		filter, err := goldap.CompileFilter(expand("(uid=%s)", text, "dn"))
		require.NoError(t, err)
		require.EqualValues(t, goldap.FilterEqualityMatch, filter.Tag)
		require.Equal(t, text, filter.Children[1].Data.String(), "a login stays a value")
	})
}

func TestLoginsComeFromTheEntry(t *testing.T) {
	entry := goldap.NewEntry("uid=Zoe,dc=org", map[string][]string{"uid": {"Alias", "Zoe"}, "mail": {"a@other.test", "z@Corp.test"}})
	for filter, want := range map[string][]string{
		"(UID=%s)":                    {"Zoe", "Alias"},
		"(mail=%s@corp.test)":         {"z"},
		"(|(cn=%s)(uid=%s)(mail=%s))": {"Zoe", "Alias", "a@other.test", "z@Corp.test"},
	} {
		conn := Conn{cfg: new(Config)}
		logins, err := conn.readLogins(entry, loginItem.FindAllStringSubmatch(filter, -1))
		require.NoError(t, err)
		require.Equal(t, want, logins, filter)
	}
}

func TestAccountExpiry(t *testing.T) {
	now := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	for expires, want := range map[string]bool{
		"0": false, "-1": false, "-2": true, "9223372036854775807": false, "132223104000000000": true, "132223104010000000": false,
	} {
		inactive, err := isInactive(goldap.NewEntry("cn=a", map[string][]string{"accountExpires": {expires}}), now)
		require.NoError(t, err)
		require.Equal(t, want, inactive, expires)
	}
}

func TestMalformedAccountStateIsAnError(t *testing.T) {
	for _, attribute := range []string{"accountExpires", "userAccountControl"} {
		for _, values := range [][]string{{""}, {"0x202"}, {"99999999999999999999"}, {"0", "2"}} {
			_, err := isInactive(goldap.NewEntry("cn=a", map[string][]string{attribute: values}), time.Now())
			require.ErrorContains(t, err, attribute, values)
			require.True(t, IsPermanent(err))
		}
	}
}

func TestRoutineReferrals(t *testing.T) {
	for dn, want := range map[string]bool{
		"DC=DomainDnsZones": true, "DC=ForestDnsZones": true, "CN=Configuration": true, "DC=child": false, "cn=configuration,ou=groups": false,
	} {
		require.Equal(t, want, routineReferral.MatchString("ldap://ad.test/"+dn+",DC=ad,DC=test"), dn)
	}
}

func TestHiddenAttributesOfActiveDirectory(t *testing.T) {
	for _, hidden := range []string{"tokenGroups", "accountExpires", "userAccountControl"} {
		attributes := map[string][]string{
			"objectGUID": {"a"}, "primaryGroupID": {"513"}, "tokenGroups": {"b"}, "accountExpires": {"0"}, "userAccountControl": {"512"},
		}
		delete(attributes, hidden)
		c := Config{GroupFilter: "(member=%d)"}
		require.ErrorContains(t, c.checkActiveDirectory(goldap.NewEntry("cn=a", attributes)), hidden)
	}
}

func TestReportFitsIntoAPosition(t *testing.T) {
	report := Report{Round: 7}
	for range 100 {
		report.AddUnreadable(strings.Repeat("<", 3000))
	}
	require.NotEmpty(t, report.Details)
	require.Less(t, len(report.Position()), 2048)
	require.Equal(t, report, ParseReport(report.Position()))
	require.Equal(t, Report{Round: 7}, ParseReport(report.Position()[:roundBytes]))

	var referred Report
	referred.SetReferral(strings.Repeat("<", 3000))
	referred.AddUnreadable(strings.Repeat("<", 3000))
	require.Less(t, len(referred.Position()), 2048)
}

func TestSilentServerTimesOut(t *testing.T) {
	for _, mode := range []string{"on", StartTLS, NoTLS} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, server) }()
			c := Config{Address: "silent.test", TLS: mode, BindDN: "cn=a", BindPassword: "b", UserBase: "dc=org", UserFilter: "(uid=%s)",
				Dial: func(context.Context, string, string) (net.Conn, error) { return client, nil }}
			began := time.Now()
			_, err := c.Connect(t.Context())
			require.ErrorContains(t, err, "silent.test")
			require.Equal(t, timeout, time.Since(began))
		})
	}
}
