// The narration of `supvisors demo`, read from the log of a program that only the demo runs.
import { ChevronLeft, ChevronRight, X } from "lucide-preact";
import { useEffect, useState } from "preact/hooks";
import { follow } from "../api/socket";
import { Sentence } from "./text";
import "./Narration.css";

const LOG_BYTES = 16_384;

export function Narration({ namespec }: { namespec: string }) {
  const [log, setLog] = useState("");
  const [chosen, setChosen] = useState<number | null>(null);
  const [isClosed, setClosed] = useState(false);
  useEffect(() => {
    if (isClosed) return;
    let place = { offset: -LOG_BYTES, file: "" };
    return follow(
      () => ({ tail: { namespec, ...place } }),
      ({ event, data }) => {
        if (event !== "output") return;
        place = { offset: data.offset, file: data.file };
        setLog((before) => (before + data.text).slice(-LOG_BYTES));
      },
    );
  }, [isClosed]);
  const sentences = log.split("\n").slice(0, -1);
  const last = sentences.length - 1;
  const at = chosen ?? last;
  const show = (index: number) => setChosen(index >= last ? null : Math.max(0, index));
  if (isClosed || last < 0) return null;
  return (
    <section class="narration" aria-label="Demo">
      <b>
        Demo{" "}
        <small>
          {at + 1}/{last + 1}
        </small>
      </b>
      <p role="status">
        <Sentence text={sentences[at] ?? ""} />
      </p>
      <button
        type="button"
        aria-label="Previous message"
        aria-disabled={!at}
        onClick={() => show(at - 1)}
      >
        <ChevronLeft />
      </button>
      <button
        type="button"
        aria-label="Next message"
        aria-disabled={at === last}
        onClick={() => show(at + 1)}
      >
        <ChevronRight />
      </button>
      <button
        type="button"
        aria-label="Hide the narration"
        onClick={() => {
          document.querySelector("main")?.focus();
          setClosed(true);
        }}
      >
        <X />
      </button>
    </section>
  );
}
