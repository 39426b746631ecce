# Rails' ActiveRecord: the day makes purchases, which two workers ship.
require "active_record"
require "fileutils"

URL, WORD, NAME = ARGV
STOCK = 1_000_000
PURCHASES = 200
MIGRATIONS = {
  "1_create_shop" => <<~RUBY,
    enable_extension "pgcrypto"
    create_table :customer do |t|
      t.string :email, null: false, index: { unique: true }
      t.jsonb :profile, null: false, default: {}, index: { using: :gin }
      t.uuid :token, default: -> { "gen_random_uuid()" }
    end
    create_table :product, comment: "what is for sale" do |t|
      t.string :name
      t.decimal :price, precision: 8, scale: 2
      t.integer :stock
      t.integer :sizes, array: true, default: []
      t.interval :keeps
      t.check_constraint "stock >= 0"
    end
    create_table :purchase do |t|
      t.references :customer, null: false, foreign_key: { on_delete: :cascade }
      t.references :product, null: false, foreign_key: true
      t.integer :amount
      t.string :state, default: "new"
      t.datetime :created_at, precision: 6, index: true
    end
  RUBY
  "2_add_worker" => <<~RUBY,
    add_column :purchase, :worker, :string
    rename_column :purchase, :amount, :quantity
    change_column_null :purchase, :quantity, false, 1
    add_index :purchase, :id, where: "state = 'new'"
  RUBY
}

ActiveRecord::Base.pluralize_table_names = false
ActiveRecord::Base.establish_connection(URL)

class Customer < ActiveRecord::Base
  has_many :purchases
  validates :email, uniqueness: true
end

class Product < ActiveRecord::Base
  attribute :keeps, :interval
end

class Purchase < ActiveRecord::Base
  belongs_to :customer
  belongs_to :product
end

def expect(found, wanted)
  raise "#{found.inspect} is not #{wanted.inspect}" unless found == wanted
end

def migrate
  FileUtils.mkdir_p("migrate")
  MIGRATIONS.each do |name, body|
    title = name.sub(/\d+_/, "").camelize
    File.write("migrate/#{name}.rb", "class #{title} < ActiveRecord::Migration[6.1]\ndef change\n#{body}end\nend\n")
  end
  context = ActiveRecord::MigrationContext.new("migrate", ActiveRecord::SchemaMigration)
  context.rollback
  context.migrate
  schema = ActiveRecord::SchemaDumper.dump(ActiveRecord::Base.connection, StringIO.new).string
  [
    'add_foreign_key "purchase", "customer", on_delete: :cascade',
    't.uuid "token", default: -> { "gen_random_uuid()" }',
    't.integer "sizes", default: [], array: true',
    't.check_constraint "stock >= 0"',
    %q(where: "((state)::text = 'new'::text)"),
  ].each { |line| raise "no #{line} in #{schema}" unless schema.include?(line) }
end

def ship
  Purchase.transaction do
    purchase = Purchase.lock("FOR UPDATE SKIP LOCKED").where(state: "new").first
    purchase&.product&.decrement!(:stock, purchase.quantity)
    purchase&.update!(state: "shipped", worker: NAME)
  end
end

def work
  reading = Thread.new { $stdin.read }
  puts "ready"
  $stdout.flush
  ship || reading.join(0.1) while reading.alive?
end

def day
  newest = Purchase.order(created_at: :desc)
  PURCHASES.times do |number|
    customer = Customer.find_by!(email: "c#{1 + number}@example.com")
    purchase = customer.purchases.create!(product: Product.find(1 + number % 10), quantity: 2)
    own = newest.where(customer: customer).eager_load(:product).limit(5).to_a
    expect [own.size, own[0], own[0].product.price], [5, purchase, 1.5 + number % 10]
    page = newest.eager_load(:product).preload(:customer).limit(20).to_a
    expect [page.size, page[0].customer], [20, customer]
  end

  guests = Customer.insert_all!(Array.new(500) { |number| { email: "guest#{number}@example.com" } })
  Purchase.insert_all!(guests.map { |guest| { customer_id: guest["id"], product_id: 100, quantity: 1, state: "gift" } })
  expect Customer.new(email: "c1@example.com").valid?, false
  expect Customer.create_or_find_by!(id: 1) { |customer| customer.email = "other@example.com" }.email, "c1@example.com"
  Customer.upsert({ email: "c1@example.com", profile: { vip: true } }, unique_by: :email)
  expect Customer.where("profile @> ?", { vip: true }.to_json).ids, [1]
  expect Customer.where("email LIKE 'guest%'").delete_all, 500
  Product.find(100).update!(sizes: [1, 2], keeps: 1.month + 3.days)
  expect Product.where("2 = ANY (sizes)").pluck(:keeps), [1.month + 3.days]

  sleep 0.1 while Purchase.exists?(state: "new")
  expect Product.sum("#{STOCK} - stock"), 2 * PURCHASES
  expect Purchase.distinct.pluck(:worker).to_set, Set[nil, "a", "b"]
  sold = Purchase.joins(:product).group("product.name").sum(:quantity)
  expect [sold.size, sold.values.sum], [97, 10 * Customer.count + 2 * PURCHASES]
  expect Customer.find_each.count, Customer.count

  connection = ActiveRecord::Base.connection # as for the fixtures of a test
  connection.insert_fixtures_set({ "product" => [{ "id" => 500, "name" => "fixture" }] })
  connection.reset_pk_sequence!("product")
  expect Product.create!.id, 501
end

send(WORD)
