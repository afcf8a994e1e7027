// Prints an event stream, and resumes it after a disconnection. Usage: node reader.mjs URL
const headers = { Accept: "application/x-ndjson", Authorization: `Bearer ${process.env.TOKEN}` };
for (;; await new Promise((again) => setTimeout(again, 1000))) {
  try {
    const response = await fetch(process.argv[2], { headers });
    if (!response.ok) throw new Error(await response.text());
    let rest = "";
    for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + text).split("\n");
      rest = lines.pop();
      for (const message of lines.map((line) => JSON.parse(line))) {
        console.log(JSON.stringify(message));
        if (message.id) headers["Last-Event-ID"] = message.id;
      }
    }
  } catch (error) {
    console.error(error.message);
  }
}
