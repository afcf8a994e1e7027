// A button that shows and hides the less common items after it.
import { ChevronLeft, ChevronRight } from "lucide-preact";

interface MoreProps {
  /** The items, in the plural. */
  noun: string;
  isOpen: boolean;
  setOpen: (isOpen: boolean) => void;
}

export function More({ noun, isOpen, setOpen }: MoreProps) {
  return (
    <button
      type="button"
      class="plain"
      aria-label={`More ${noun}`}
      aria-expanded={isOpen}
      onClick={() => setOpen(!isOpen)}
    >
      More
      {isOpen ? <ChevronLeft /> : <ChevronRight />}
    </button>
  );
}
