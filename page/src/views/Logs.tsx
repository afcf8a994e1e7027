// The full-width log viewer.
import { query } from "../state/route";

export function Logs() {
  return <section class="box padded">{query.value.of}</section>;
}
