interface Issue {
  id: number
  title: string
}
type Closing = { __typename: "Closed"; stillOpen: number } | { __typename: "AlreadyClosed" }
interface Answer<Data> {
  data?: Data | null
  errors?: { message: string }[]
}

const MY_ISSUES = "subscription { myIssues { id title } }"
const CLOSE = "mutation ($id: Int!) { closeIssue(closing: {issueId: $id}) { __typename ... on Closed { stillOpen } } }"
const form = document.querySelector("form")!
const list = document.querySelector("ul")!
const message = document.querySelector("p")!

/** The browser opens the stream again by itself after a failover. It gives up only if the server refuses it. */
function follow(): void {
  const events = new EventSource(`/graphql?${new URLSearchParams({ query: MY_ISSUES })}`)
  events.addEventListener("next", (event: MessageEvent<string>) => {
    const { data, errors }: Answer<{ myIssues: Issue[] }> = JSON.parse(event.data)
    if (data) list.replaceChildren(...data.myIssues.map(item))
    else message.textContent = errors?.[0]?.message ?? ""
  })
  events.onerror = () => (form.hidden = events.readyState !== EventSource.CLOSED)
}

function item(issue: Issue): HTMLElement {
  const [row, button] = [document.createElement("li"), document.createElement("button")]
  button.textContent = "Close"
  button.onclick = async () => (message.textContent = await close(issue))
  row.append(issue.title, button)
  return row
}

async function close({ id }: Issue): Promise<string> {
  const response = await fetch("/graphql", {
    method: "POST",
    headers: { "Content-Type": "application/json", "Idempotency-Key": crypto.randomUUID() },
    body: JSON.stringify({ query: CLOSE, variables: { id } }),
  })
  const { data, errors }: Answer<{ closeIssue: Closing }> = await response.json()
  if (!data) return errors?.[0]?.message ?? response.statusText
  return data.closeIssue.__typename === "Closed" ? `${data.closeIssue.stillOpen} to go.` : "It was closed already."
}

form.onsubmit = async (event) => {
  event.preventDefault()
  const response = await fetch("/login", { method: "POST", body: form.querySelector("input")!.value })
  message.textContent = await response.text()
  form.hidden = response.ok
  if (response.ok) follow()
}
follow()
