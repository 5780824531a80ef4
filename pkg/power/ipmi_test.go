package power

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	ipmibmc "github.com/bougou/go-ipmi/pkg/bmc"
	"github.com/bougou/go-ipmi/pkg/hal/mock"
	"github.com/bougou/go-ipmi/pkg/handlers"
	"github.com/bougou/go-ipmi/pkg/server"
	"github.com/bougou/go-ipmi/pkg/transport/udp"
	"github.com/bougou/go-ipmi/pkg/types"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// startIPMIServer starts a BMC with an operator and a read-only user. overrides replaces the default handlers.
func startIPMIServer(t *testing.T, overrides map[types.Command]handlers.HandlerFunc) Settings {
	t.Helper()
	machine := ipmibmc.New(ipmibmc.DeviceInfo{IPMIVersion: 0x20}, [16]byte{}, mock.New())
	for i, u := range []struct {
		name      string
		privilege ipmibmc.PrivilegeLevel
	}{{user, ipmibmc.PrivilegeLevelOperator}, {"looker", ipmibmc.PrivilegeLevelUser}} {
		added, err := machine.Users.Add(uint8(i+2), u.name)
		if err != nil {
			t.Fatal(err)
		}
		added.SetPassword([]byte(password))
		added.Enabled = true
		added.ChannelAccess[1] = ipmibmc.UserChannelAccess{MaxPrivilege: u.privilege, Enabled: true}
	}
	registry := handlers.NewRegistry()
	handlers.RegisterAllHandlers(registry)
	registry.RegisterFunc(types.CommandGetSystemGUID, func(context.Context, *handlers.HandlerContext, []byte) ([]byte, types.CompletionCode, error) {
		return []byte{0x44, 0x45, 0x4c, 0x4c, 0x42, 0x00, 0x10, 0x35, 0x80, 0x53, 0xb7, 0xc0, 0x4f, 0x4e, 0x47, 0x32}, types.CodeOK, nil
	})
	for command, handler := range overrides {
		registry.RegisterFunc(command, handler)
	}
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	srv := server.NewServer(machine, udp.Wrap(conn, udp.WithReadTimeout(100*time.Millisecond)), server.WithHandlerRegistry(registry))
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = srv.Serve(context.Background())
	}()
	t.Cleanup(func() {
		_ = srv.Close()
		<-served
	})
	return Settings{Driver: "ipmi", URL: fmt.Sprintf("ipmi://%s", conn.LocalAddr()), Username: user}
}

func TestIPMIPowerCycle(t *testing.T) {
	checkPowerCycle(t, open(t, startIPMIServer(t, nil)), cluster.Machine{UUID: "4c4c4544-0042-3510-8053-b7c04f4e4732"})
}

func TestIPMIErrors(t *testing.T) {
	s := startIPMIServer(t, map[types.Command]handlers.HandlerFunc{
		types.CommandChassisControl: func(context.Context, *handlers.HandlerContext, []byte) ([]byte, types.CompletionCode, error) {
			return nil, types.CodeNotSupported, nil
		},
	})
	checkSetFails(t, open(t, s), true, false, "0xd5", "") // the machine is off, so Set sends a request
	for _, tt := range []struct{ name, user, password, want, hint string }{
		{name: "wrong password", user: user, password: "x", want: "password", hint: credentialsHint},
		{name: "unknown user", user: "nobody", password: password, want: "password", hint: credentialsHint},
		{name: "read-only user", user: "looker", password: password, want: ": Unauthorized role", hint: "Operator"},
	} {
		s.Username = tt.user
		sw, err := New(s, tt.password)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(tt.name, func(t *testing.T) { checkSetFails(t, sw, true, false, tt.want, tt.hint) })
	}
}
