// Warns before a stop that other running programs require what is stopped.
import type { Results } from "../api/types";
import { formatList } from "../state/format";

export function Dependents({ found }: { found?: Results["get_dependencies"] }) {
  return found?.required_by.length ? (
    <p class="problem">
      Required by {formatList(found.required_by, 20)}, which will not be stopped.
    </p>
  ) : null;
}
