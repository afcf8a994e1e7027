// A SUB socket of go-zeromq, which speaks ZMTP 3.0 and does not connect again.
//
// Usage: gozeromq PORT TOPIC...
// Prints each message as a line of JSON: the list of its frames.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"

	"github.com/go-zeromq/zmq4"
)

func main() {
	socket := zmq4.NewSub(context.Background())
	if err := socket.Dial("tcp://127.0.0.1:" + os.Args[1]); err != nil {
		log.Fatal(err)
	}
	for _, topic := range os.Args[2:] {
		if err := socket.SetOption(zmq4.OptionSubscribe, topic); err != nil {
			log.Fatal(err)
		}
	}
	lines := json.NewEncoder(os.Stdout)
	for {
		message, err := socket.Recv()
		if err != nil {
			log.Fatal(err)
		}
		frames := make([]string, len(message.Frames))
		for number, frame := range message.Frames {
			frames[number] = string(frame)
		}
		if err := lines.Encode(frames); err != nil {
			log.Fatal(err)
		}
	}
}
