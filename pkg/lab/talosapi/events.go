package talosapi

import (
	"crypto/rand"
	"encoding/base32"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// maxEvents is the number of past events that a node retains (Talos v1.13.9
// internal/app/machined/pkg/runtime/v1alpha1/v1alpha1_events.go).
const maxEvents = 1000

// EventLog retains the most recent Talos events of the current boot. It is safe for concurrent use.
type EventLog struct {
	log    *history[event]
	clock  *Clock
	source [5]byte // distinguishes this log's IDs from those of other logs
	count  uint32  // number of IDs assigned
}

type event struct {
	*machine.Event
	at time.Time
}

// NewEventLog returns an empty log that timestamps events with the given clock. A nil clock uses the real
// time.
func NewEventLog(c *Clock) *EventLog {
	l := &EventLog{log: newHistory[event](maxEvents), clock: c}
	_, _ = rand.Read(l.source[:]) // never fails
	return l
}

// eventIDs encodes the IDs of events as Talos does, so that they sort by time.
var eventIDs = base32.NewEncoding("0123456789abcdefghijklmnopqrstuv").WithPadding(base32.NoPadding)

// nextID returns the next event ID in the github.com/rs/xid format, which consists of the time in Unix
// seconds, the source and a counter.
func (l *EventLog) nextID(at time.Time) string {
	var raw [12]byte
	l.count++
	binary.BigEndian.PutUint32(raw[8:], l.count) // the counter's most significant byte is overwritten below
	binary.BigEndian.PutUint32(raw[:], uint32(at.Unix()))
	copy(raw[4:], l.source[:])
	return eventIDs.EncodeToString(raw[:])
}

// Publish adds an event. actor is the ID of the API call that caused it, or "".
func (l *EventLog) Publish(payload proto.Message, actor string) {
	value, err := proto.Marshal(payload)
	if err != nil {
		panic(fmt.Sprintf("marshal %T: %v", payload, err)) // events contain only fields that can be marshaled
	}
	l.log.add(func() event {
		at := l.clock.Now()
		return event{at: at, Event: &machine.Event{
			Data:    &anypb.Any{TypeUrl: "talos/runtime/" + string(payload.ProtoReflect().Descriptor().FullName()), Value: value},
			Id:      l.nextID(at),
			ActorId: actor,
		}}
	})
}

// startIndex returns the index of the oldest past event that the request selects.
func (l *EventLog) startIndex(req *machine.EventsRequest, events []event) int {
	first := tailIndex(events, int(req.GetTailEvents()))
	since := l.clock.Now().Add(-time.Duration(req.GetTailSeconds()) * time.Second)
	for i, e := range events[:first] {
		afterTailID := req.GetTailId() != "" && e.GetId() > req.GetTailId()
		withinTailSeconds := req.GetTailSeconds() > 0 && e.at.After(since)
		if afterTailID || withinTailSeconds {
			return i
		}
	}
	return first
}

// Events streams the requested past events, followed by new events. The stream starts with an empty event.
func (s *machineService) Events(req *machine.EventsRequest, stream grpc.ServerStreamingServer[machine.Event]) error {
	if raw, err := eventIDs.DecodeString(req.GetTailId()); req.GetTailId() != "" && (err != nil || len(raw) != 12) {
		return errors.New("error parsing tail_id: xid: invalid ID")
	}
	if err := stream.Send(&machine.Event{Data: &anypb.Any{}}); err != nil {
		return err
	}
	log := s.cfg.Events
	return log.log.stream(stream.Context(), true, func(past []event) int { return log.startIndex(req, past) }, func(e event) error {
		if req.GetWithActorId() != "" && e.GetActorId() != req.GetWithActorId() {
			return nil
		}
		return stream.Send(e.Event)
	})
}
