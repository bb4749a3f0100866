CREATE TABLE invoices (
    id      uuid PRIMARY KEY,
    total   numeric NOT NULL,
    note    text,
    paid_at timestamptz,
    lines   jsonb NOT NULL
);

-- name: GetInvoice :one
SELECT * FROM invoices WHERE id = $1;
